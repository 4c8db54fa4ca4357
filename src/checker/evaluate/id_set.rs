//! Sets of small indexes, each for one type of ID.

use std::marker::PhantomData;
use std::ops::{BitAnd, BitOr, BitOrAssign, Sub, SubAssign};

use smallvec::SmallVec;

const WORD_BITS: usize = u64::BITS as usize;

/// An ID that is an index into a list. The trait is not exported, so other crates cannot invent IDs.
pub trait SetMember: Copy {
    fn from_index(index: usize) -> Self;
    fn index(self) -> usize;
}

/// Implements [`SetMember`] for a tuple struct around a `usize`.
macro_rules! set_member {
    ($id:ty) => {
        impl $crate::id_set::SetMember for $id {
            fn from_index(index: usize) -> Self {
                Self(index)
            }

            fn index(self) -> usize {
                self.0
            }
        }
    };
}
pub(crate) use set_member;

/// A set with one bit for each ID. References support `&`, `|`, `-`, `|=` and `-=`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IdSet<T> {
    /// The last word is never zero, so that equal sets have equal words.
    words: Words,
    member: PhantomData<T>,
}

/// The checks combine sets for every stanza, and up to 256 nodes need no allocation for that.
type Words = SmallVec<u64, 4>;

impl<T: SetMember> IdSet<T> {
    /// Adds a member.
    pub fn insert(&mut self, member: T) {
        let bit = member.index();
        if self.words.len() <= bit / WORD_BITS {
            self.words.resize(bit / WORD_BITS + 1, 0);
        }
        self.words[bit / WORD_BITS] |= 1 << (bit % WORD_BITS);
    }

    /// Whether the member is in the set.
    pub fn contains(&self, member: T) -> bool {
        let bit = member.index();
        self.word(bit / WORD_BITS) & (1 << (bit % WORD_BITS)) != 0
    }

    /// Whether the set has no members.
    pub fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// The number of members.
    pub fn len(&self) -> usize {
        self.words.iter().map(|word| word.count_ones() as usize).sum()
    }

    /// Whether any member is in both sets.
    pub fn intersects(&self, other: &Self) -> bool {
        self.words.iter().zip(&other.words).any(|(left, right)| left & right != 0)
    }

    /// Whether all of these members are in `other`.
    pub fn is_subset(&self, other: &Self) -> bool {
        self.words.iter().enumerate().all(|(index, word)| word & !other.word(index) == 0)
    }

    /// The member with the lowest index.
    pub fn first(&self) -> Option<T> {
        self.iter().next()
    }

    /// The members, ordered by index.
    pub fn iter(&self) -> impl Iterator<Item = T> {
        self.words.iter().enumerate().flat_map(|(index, &word)| {
            let mut remaining = word;
            std::iter::from_fn(move || {
                if remaining == 0 {
                    return None;
                }
                let lowest = remaining.trailing_zeros() as usize;
                remaining &= remaining - 1; // Clears the lowest bit.
                Some(T::from_index(index * WORD_BITS + lowest))
            })
        })
    }

    /// The same indexes as IDs of another type, which must number the same things in the same way.
    pub(crate) fn cast<U>(&self) -> IdSet<U> {
        IdSet { words: self.words.clone(), member: PhantomData }
    }

    fn word(&self, index: usize) -> u64 {
        self.words.get(index).copied().unwrap_or(0)
    }

    fn combined(&self, other: &Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        let length = self.words.len().max(other.words.len());
        let mut words: Words =
            (0..length).map(|index| combine(self.word(index), other.word(index))).collect();
        trim(&mut words);
        Self { words, member: PhantomData }
    }
}

impl<T: SetMember> FromIterator<T> for IdSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(members: I) -> Self {
        let mut set = Self::default();
        members.into_iter().for_each(|member| set.insert(member));
        set
    }
}

impl<T: SetMember> BitAnd for &IdSet<T> {
    type Output = IdSet<T>;

    fn bitand(self, other: Self) -> IdSet<T> {
        self.combined(other, |left, right| left & right)
    }
}

impl<T: SetMember> BitOr for &IdSet<T> {
    type Output = IdSet<T>;

    fn bitor(self, other: Self) -> IdSet<T> {
        self.combined(other, |left, right| left | right)
    }
}

impl<T: SetMember> Sub for &IdSet<T> {
    type Output = IdSet<T>;

    fn sub(self, other: Self) -> IdSet<T> {
        self.combined(other, |left, right| left & !right)
    }
}

impl<T: SetMember> BitOrAssign<&Self> for IdSet<T> {
    fn bitor_assign(&mut self, other: &Self) {
        if self.words.len() < other.words.len() {
            self.words.resize(other.words.len(), 0);
        }
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word |= other);
    }
}

impl<T> SubAssign<&Self> for IdSet<T> {
    fn sub_assign(&mut self, other: &Self) {
        self.words.iter_mut().zip(&other.words).for_each(|(word, other)| *word &= !other);
        trim(&mut self.words);
    }
}

impl<T: 'static> IdSet<T> {
    /// The set without members.
    pub const EMPTY: &'static Self = &Self { words: Words::new(), member: PhantomData };
}

impl<T> Default for IdSet<T> {
    fn default() -> Self {
        Self { words: Words::new(), member: PhantomData }
    }
}

#[inline]
fn trim(words: &mut Words) {
    let last_used = words.iter().rposition(|&word| word != 0);
    words.truncate(last_used.map_or(0, |last| last + 1));
}

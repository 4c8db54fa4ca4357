//! Reads the size and type of an object without its content.

use git2::{Binding, Error, ErrorClass, ErrorCode, ObjectType, Odb, Oid};

/// Replaces [`Odb::read_header`], which panics if a corrupt pack or index yields an invalid type.
pub trait ObjectHeader {
    /// The size in bytes, and the type. Neither is verified against the ID.
    ///
    /// # Errors
    /// [`ErrorCode::NotFound`] if the object is missing, and another code if its header is unreadable or invalid.
    fn header(&self, id: Oid) -> Result<(usize, ObjectType), Error>;
}

impl ObjectHeader for Odb<'_> {
    #[expect(unsafe_code, reason = "git2's wrapper panics")]
    fn header(&self, id: Oid) -> Result<(usize, ObjectType), Error> {
        let mut size = 0;
        let mut kind = libgit2_sys::GIT_OBJECT_INVALID;
        // SAFETY: all four pointers are valid for the duration of the call, and libgit2 keeps none of them.
        let code =
            unsafe { libgit2_sys::git_odb_read_header(&mut size, &mut kind, self.raw(), id.raw()) };
        if code < 0 {
            return Err(Error::last_error(code));
        }
        let Some(kind) = ObjectType::from_raw(kind) else {
            let message = format!("object {id} is corrupt (invalid type {kind})");
            return Err(Error::new(ErrorCode::GenericError, ErrorClass::Odb, message));
        };
        Ok((size, kind))
    }
}

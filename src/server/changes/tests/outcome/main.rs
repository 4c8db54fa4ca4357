//! Plays random requests of one administrator against real repositories, the push rules and the rollout planner, and
//! checks that no node is ever assigned protected files that nobody has approved.
//!
//! | file | contents |
//! |---|---|
//! | `requests` | the rules and the requests that are drawn |
//! | `site` | carries out a request with the functions that the server uses, without the log |
//! | `oracle` | what nodes may be assigned, decided without the policy |
//!
//! `PROPTEST_CASES` sets the number of sequences.

mod oracle;
mod requests;
mod site;

use std::cell::RefCell;
use std::collections::BTreeSet;

use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use self::oracle::ApprovalOracle;
use self::requests::{Request, request, rules};
use self::site::TestSite;

const CASES: u32 = 60;

#[test]
fn one_administrator_cannot_get_unapproved_files_to_a_node() {
    let cases = std::env::var("PROPTEST_CASES").map_or(CASES, |cases| cases.parse().unwrap());
    let config =
        Config { cases, max_shrink_time: 20_000, failure_persistence: None, ..Config::default() };
    let random = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
    let scenario = (vec(request(), 0..8), rules(), weighted(0.75), vec(request(), 0..60));
    let accepted = RefCell::new(BTreeSet::new());
    let result = TestRunner::new_with_rng(config, random).run(&scenario, |scenario| {
        let (unrestricted, rules, has_waves, restricted) = scenario;
        let mut site = TestSite::new();
        let mut oracle = ApprovalOracle::new(rules);
        for request in &unrestricted {
            oracle.accept_everything(&site);
            site.perform(request);
        }
        site.enact(rules, has_waves);
        oracle.accept_everything(&site);
        for request in &restricted {
            let before = site.assignments();
            if let Some(shown) = site.perform(request) {
                accepted.borrow_mut().insert(request.kind());
                oracle.note(&site, request, shown);
            }
            oracle.check(&site);
            if matches!(request, Request::Hold { .. }) {
                assert_eq!(site.assignments(), before, "a hold has moved a node");
            }
        }
        Ok(())
    });
    if let Err(failure) = result {
        panic!("{failure}");
    }
    // The property must not hold merely because everything is rejected.
    assert_eq!(accepted.into_inner(), BTreeSet::from(Request::KINDS));
}

//! Thirteen pitfalls that users of other git servers have reported. Each has tests whose names start with its number,
//! and `cargo test --test server pitfall_` runs them all.
//!
//!  1. slow clones, caused by small packets or by gzipping packs
//!  2. success reported before a failure is known
//!  3. gzipped or chunked bodies not supported
//!  4. pushes with protocol version 2, an extra NAK, or a report on the wrong band
//!  5. incomplete merges and annotated tags, or a missing NAK
//!  6. thin packs rejected
//!  7. objects of a rejected push left behind
//!  8. lost updates, and partially applied atomic pushes
//!  9. building packs blocks other requests
//! 10. unbounded item counts and work
//! 11. a slow handshake blocks other clients
//! 12. responses dropped at shutdown
//! 13. wrong headers

mod bodies;
mod connections;
mod fetches;
mod headers;
mod limits;
mod pushes;

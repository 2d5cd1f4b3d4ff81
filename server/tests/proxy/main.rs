//! `quorate gateway` and `quorate grpc-proxy` before a real member.

mod calls;
mod harness;
mod keep_alive;
mod leasing;
mod watches;

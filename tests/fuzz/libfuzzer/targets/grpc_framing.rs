#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::grpc_framing::seeds), |data| fuzz::grpc_framing::run(data));

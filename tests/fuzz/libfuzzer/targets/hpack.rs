#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::hpack::seeds), |data| fuzz::hpack::run(data));

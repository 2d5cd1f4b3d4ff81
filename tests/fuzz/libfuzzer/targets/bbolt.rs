#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::bbolt::seeds), |data| fuzz::bbolt::run(data));

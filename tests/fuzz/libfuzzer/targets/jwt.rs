#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::jwt::seeds), |data| fuzz::jwt::run(data));

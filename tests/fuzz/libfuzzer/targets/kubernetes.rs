#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::kubernetes::seeds), |data| fuzz::kubernetes::run(data));

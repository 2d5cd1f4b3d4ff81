#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::peer_framing::seeds), |data| fuzz::peer_framing::run(data));

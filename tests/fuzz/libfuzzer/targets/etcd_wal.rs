#![no_main]
libfuzzer_sys::fuzz_target!(init: fuzz::write_seeds(fuzz::etcd_wal::seeds), |data| fuzz::etcd_wal::run(data));

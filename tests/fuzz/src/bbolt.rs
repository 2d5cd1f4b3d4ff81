//! The bbolt reader.
//!
//! Input: a database file. The harness recomputes the checksums of the meta pages.

use crate::{memory, temp_dir};
use quorate::bolt::{Bolt, BoltError};
use std::fs::File;

/// The smallest page size that the reader accepts. Small pages leave less padding to mutate.
const PAGE_BYTES: usize = 512;
const BRANCH: u16 = 1;
const LEAF: u16 = 2;
const META: u16 = 4;

fn seal_meta_pages(file: &mut [u8]) {
    let page_size = file.get(24..28).map_or(0, |size| u32::from_le_bytes(size.try_into().unwrap()) as usize);
    for page in [0, page_size] {
        if let Some(meta) = file.get_mut(page + 16..page + 80) {
            let fnv = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
            let checksum = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325, fnv);
            meta[56..].copy_from_slice(&checksum.to_le_bytes());
        }
    }
}

fn open(data: &[u8]) -> Result<Bolt, BoltError> {
    let (dir, mut file) = (temp_dir(), data.to_vec());
    let path = dir.path().join("db");
    seal_meta_pages(&mut file);
    std::fs::write(&path, file).unwrap();
    Bolt::open(File::open(path).unwrap(), data.len() as u64)
}

pub fn run(data: &[u8]) {
    let Ok(bolt) = open(data) else { return };
    let memory_limit = 4096 + 16 * data.len();
    let Ok(buckets) = memory::bounded(memory_limit, || bolt.buckets()) else { return };
    for (_, bucket) in &buckets {
        // The reader tolerates some overlap between pages and between rows, but a walk must stay
        // linear in the file size.
        let add_row = |budget: &mut usize, checksum: &mut u32, key: &[u8], value: &[u8]| {
            *budget = budget.checked_sub(16 + key.len() + value.len()).expect("the rows are far larger than the file");
            *checksum = crc32c::crc32c_append(crc32c::crc32c_append(*checksum, key), value);
            Ok::<_, BoltError>(())
        };
        let (mut budget, mut checksum, mut last_key) = (8 * data.len(), 0, None::<Vec<u8>>);
        let strict = memory::bounded(memory_limit, || {
            bolt.each(bucket, |key, value| {
                assert!(last_key.replace(key.to_vec()).is_none_or(|last| last[..] < *key), "the keys do not ascend");
                add_row(&mut budget, &mut checksum, key, value)
            })
        });

        let (mut budget, mut salvaged_checksum, mut faults) = (8 * data.len(), 0, 0);
        let visit = |key: &[u8], value: &[u8]| add_row(&mut budget, &mut salvaged_checksum, key, value);
        let count_fault = |_| {
            faults += 1;
            assert!(faults <= data.len(), "there are more faults than bytes");
        };
        memory::bounded(memory_limit, || bolt.each_readable(bucket, visit, count_fault)).unwrap();
        if strict.is_ok() {
            assert_eq!((salvaged_checksum, faults), (checksum, 0), "salvage differs on an intact bucket");
        }
    }
}

/// Returns a page without padding.
fn page(id: u64, flags: u16, count: usize, body: &[u8]) -> Vec<u8> {
    let overflow = ((16 + body.len()).div_ceil(PAGE_BYTES) - 1) as u32;
    [&id.to_le_bytes()[..], &flags.to_le_bytes(), &(count as u16).to_le_bytes(), &overflow.to_le_bytes(), body].concat()
}

fn leaf(id: u64, element_flags: u32, rows: &[(&[u8], &[u8])]) -> Vec<u8> {
    let (mut elements, mut contents) = (Vec::new(), Vec::new());
    for (index, (key, value)) in rows.iter().enumerate() {
        let position = (rows.len() - index) * 16 + contents.len();
        elements.extend([element_flags, position as u32, key.len() as u32, value.len() as u32].map(u32::to_le_bytes).concat());
        contents.extend([*key, *value].concat());
    }
    page(id, LEAF, rows.len(), &[elements, contents].concat())
}

/// Returns a branch page with empty keys. The reader does not use the keys of branches.
fn branch(id: u64, children: &[u64]) -> Vec<u8> {
    let elements: Vec<u8> = children.iter().flat_map(|child| [0, *child].map(u64::to_le_bytes).concat()).collect();
    page(id, BRANCH, children.len(), &elements)
}

/// Returns a file with an inline bucket and the bucket `key`, whose `tree` starts at page 3.
fn file(tree: &[Vec<u8>]) -> Vec<u8> {
    let inline = [vec![0; 16], leaf(0, 0, &[(b"term", b"2")])].concat();
    let root = leaf(2, 1, &[(b"key", &[3, 0].map(u64::to_le_bytes).concat()), (b"meta", &inline)]);
    let pages = 3 + tree.iter().map(|page| page.len().div_ceil(PAGE_BYTES) as u64).sum::<u64>();
    let meta = |id| {
        let head = [0xed0c_daed, 2, PAGE_BYTES as u32, 0].map(u32::to_le_bytes).concat();
        page(id, META, 0, &[head, [2, 0, u64::MAX, pages, id, 0].map(u64::to_le_bytes).concat()].concat())
    };
    let mut file = Vec::new();
    for page in [meta(0), meta(1), root].iter().chain(tree) {
        file.extend(page);
        file.resize(file.len().next_multiple_of(PAGE_BYTES), 0);
    }
    file
}

pub fn seeds() -> Vec<Vec<u8>> {
    let small = |id| leaf(id, 0, &[(b"a", b"1"), (b"b", b"")]);
    vec![file(&[small(3)]), file(&[branch(3, &[4, 5]), small(4), branch(5, &[6]), leaf(6, 0, &[(b"c", &[0; 600])])])]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the keys that salvage finds in the bucket `key`, and the faults that it reports.
    fn salvage(file: &[u8]) -> (String, Vec<String>) {
        let bolt = open(file).unwrap();
        let (mut keys, mut faults) = (String::new(), Vec::new());
        let visit = |key: &[u8], _: &[u8]| std::str::from_utf8(key).map(|key| keys.push_str(key));
        bolt.each_readable(&bolt.buckets().unwrap()[0].1, visit, |fault| faults.push(fault.to_string())).unwrap();
        (keys, faults)
    }

    #[test]
    fn seeds_are_valid_files() {
        let found: Vec<_> = seeds().iter().map(|seed| salvage(seed)).collect();
        assert_eq!(found, [("ab".into(), vec![]), ("abc".into(), vec![])]);
    }

    #[test]
    fn mutated_files_are_read_in_linear_time_and_memory() {
        crate::mutation::check(run, &seeds(), 5000);
    }

    #[test]
    fn salvage_reports_a_cycle_and_reads_the_pages_after_it() {
        let (keys, faults) = salvage(&file(&[branch(3, &[4, 3, 5]), leaf(4, 0, &[(b"a", b"")]), leaf(5, 0, &[(b"b", b"")])]));
        assert_eq!((keys.as_str(), faults.len()), ("ab", 1), "{faults:?}");
    }

    #[test]
    fn salvage_reports_a_damaged_element_count_once() {
        let mut root = branch(3, &[4; 31]);
        root[10..12].fill(0xff);
        let (keys, faults) = salvage(&file(&[root, leaf(4, 0, &[(b"a", b"")])]));
        assert_eq!((keys.as_str(), faults.iter().filter(|fault| fault.contains("do not fit")).count()), ("a", 1));
    }

    #[test]
    fn large_branch_that_is_its_own_child_is_read_once() {
        run(&file(&[branch(3, &[3; 2000])]));
    }

    #[test]
    fn rows_that_share_their_bytes_do_not_multiply_the_file() {
        // All keys start at the same offset, and each is one byte longer than the previous key.
        let elements = (0..500).flat_map(|index| [0, (500 - index) * 16, index + 1, 8000].map(u32::to_le_bytes).concat());
        run(&file(&[page(3, LEAF, 500, &elements.chain([1; 8500]).collect::<Vec<_>>())]));
    }

    #[test]
    fn pages_that_share_their_overflow_do_not_multiply_the_file() {
        let ids: Vec<u64> = (4..34).collect();
        let leaves = ids.iter().map(|id| leaf(*id, 0, &[(&[*id as u8], &vec![0; (40 - *id as usize) * PAGE_BYTES])]));
        let mut tree = vec![branch(3, &ids)];
        tree.extend(leaves.map(|leaf| leaf[..PAGE_BYTES].to_vec()));
        tree.push(vec![0; 7 * PAGE_BYTES]);
        run(&file(&tree));
    }
}

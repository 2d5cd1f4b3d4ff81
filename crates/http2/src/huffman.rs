//! The Huffman code of header strings (RFC 7541, appendix B).
//!
//! In: a coded string. Out: its bytes, four bits of input a step.

use std::sync::LazyLock;

/// The end of a string, which no string may hold.
const EOS: usize = 256;

/// How many bits each symbol takes. The code is canonical: symbols of one length have consecutive codes in their own order.
#[rustfmt::skip]
const LENGTHS: [u8; 257] = [
    13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
    6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
    13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
    15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
    20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
    22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
    26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
    20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
    30,
];

/// Where four more bits lead from a place in the tree.
#[derive(Clone, Copy, Default)]
struct Step {
    next: u8,
    /// The symbol that ended on the way: the shortest has five bits, so there is one at most.
    symbol: Option<u8>,
    broken: bool,
}

struct Tables {
    steps: Vec<[Step; 16]>,
    /// Whether a string may end at a place: what is left of the last byte is the beginning of [`EOS`], seven bits at most.
    ends: Vec<bool>,
}

static TABLES: LazyLock<Tables> = LazyLock::new(tables);

/// A branch of the code's tree; the root is 0.
#[derive(Clone, Copy)]
enum Branch {
    None,
    Node(usize),
    Symbol(usize),
}

fn tree() -> Vec<[Branch; 2]> {
    let mut symbols: Vec<usize> = (0..LENGTHS.len()).collect();
    symbols.sort_by_key(|&symbol| (LENGTHS[symbol], symbol));
    let mut nodes = vec![[Branch::None; 2]];
    let (mut code, mut length) = (0_u32, 0);
    for symbol in symbols {
        code <<= LENGTHS[symbol] - length;
        length = LENGTHS[symbol];
        let mut node = 0;
        for at in (1..length).rev() {
            let bit = ((code >> at) & 1) as usize;
            node = match nodes[node][bit] {
                Branch::Node(next) => next,
                _ => {
                    nodes.push([Branch::None; 2]);
                    let new = nodes.len() - 1;
                    nodes[node][bit] = Branch::Node(new);
                    new
                }
            };
        }
        nodes[node][(code & 1) as usize] = Branch::Symbol(symbol);
        code += 1;
    }
    nodes
}

fn tables() -> Tables {
    let nodes = tree();
    let step = |start: usize, bits: usize| {
        let (mut node, mut symbol) = (start, None);
        for at in (0..4).rev() {
            node = match nodes[node][(bits >> at) & 1] {
                Branch::Node(next) => next,
                Branch::Symbol(found) if found != EOS => {
                    symbol = u8::try_from(found).ok();
                    0
                }
                _ => return Step { broken: true, ..Step::default() },
            };
        }
        Step { next: u8::try_from(node).expect("a tree of 257 leaves has 256 nodes"), symbol, broken: false }
    };
    let steps = (0..nodes.len()).map(|node| std::array::from_fn(|bits| step(node, bits))).collect();
    let mut ends = vec![false; nodes.len()];
    let mut node = 0;
    for _ in 0..8 {
        ends[node] = true;
        match nodes[node][1] {
            Branch::Node(next) => node = next,
            _ => break,
        }
    }
    Tables { steps, ends }
}

/// Decodes a string; `None` when it is no such code.
pub(super) fn decode(coded: &[u8]) -> Option<Vec<u8>> {
    let tables = &*TABLES;
    let mut out = Vec::with_capacity(coded.len() * 8 / 5);
    let mut place = 0_u8;
    for byte in coded {
        for bits in [byte >> 4, byte & 15] {
            let step = tables.steps[usize::from(place)][usize::from(bits)];
            if step.broken {
                return None;
            }
            out.extend(step.symbol);
            place = step.next;
        }
    }
    tables.ends[usize::from(place)].then_some(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The examples of RFC 7541, appendix C, and what may not be at a string's end.
    #[test]
    fn strings() {
        let coded = [0xf1, 0xe3, 0xc2, 0xe5, 0xf2, 0x3a, 0x6b, 0xa0, 0xab, 0x90, 0xf4, 0xff];
        assert_eq!(decode(&coded).as_deref(), Some(&b"www.example.com"[..]));
        assert_eq!(decode(&[0xa8, 0xeb, 0x10, 0x64, 0x9c, 0xbf]).as_deref(), Some(&b"no-cache"[..]));
        assert_eq!(decode(&[]).as_deref(), Some(&b""[..]));
        assert_eq!(decode(&[0x07]).as_deref(), Some(&b"0"[..]), "ones fill the last byte");
        assert_eq!(decode(&[0x00]), None, "zeros do not");
        assert_eq!(decode(&[0x07, 0xff]), None, "nor does a whole byte of ones");
        assert_eq!(decode(&[0xff, 0xff, 0xff, 0xff]), None, "the end has no place in a string");
    }
}

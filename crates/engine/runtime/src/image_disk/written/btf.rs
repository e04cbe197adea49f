//! The kernel's description of its own types (BTF): the offsets of struct members, and the arguments of tracepoints.

use std::collections::BTreeMap;

const POINTER: u32 = 2;
const STRUCT: u32 = 4;
const UNION: u32 = 5;
const TYPEDEF: u32 = 8;
const FUNCTION_PROTOTYPE: u32 = 13;
/// Unions without a name within unions without a name.
const MAX_DEPTH: usize = 8;

#[derive(Debug, Clone, Copy)]
struct Type {
    kind: u32,
    /// How many members or parameters follow.
    count: usize,
    /// Offsets of members have the size of a bit field beside them.
    has_bit_sizes: bool,
    name: usize,
    /// The type that a pointer or another name leads to.
    leads_to: usize,
    /// Offset of the first member's record in the types' section.
    body: usize,
}

/// A parsed description.
#[derive(Debug)]
pub(super) struct Btf<'a> {
    data: &'a [u8],
    texts: usize,
    types: Vec<Type>,
}

impl<'a> Btf<'a> {
    /// Nothing if it is no such description.
    pub(super) fn parse(data: &'a [u8]) -> Option<Self> {
        let header = Words(data);
        if header.at(0)? & 0xffff != 0xEB9F {
            return None;
        }
        let start = header.size(4)?;
        let begin = start.checked_add(header.size(8)?)?;
        let end = begin.checked_add(header.size(12)?)?;
        let texts = start.checked_add(header.size(16)?)?;
        // The type with number 0 is `void`.
        let mut types = vec![Type {
            kind: 0,
            count: 0,
            has_bit_sizes: false,
            name: 0,
            leads_to: 0,
            body: 0,
        }];
        let mut at = begin;
        while at < end {
            let info = header.at(at + 4)?;
            let (kind, count) = (info >> 24 & 31, (info & 0xffff) as usize);
            types.push(Type {
                kind,
                count,
                has_bit_sizes: info >> 31 == 1,
                name: header.size(at)?,
                leads_to: header.size(at + 8)?,
                body: at + 12,
            });
            at += 12
                + match kind {
                    1 | 14 | 17 => 4,
                    3 => 12,
                    STRUCT | UNION | 15 | 19 => 12 * count,
                    6 | FUNCTION_PROTOTYPE => 8 * count,
                    _ => 0,
                };
        }
        Some(Self { data, texts, types })
    }

    fn text(&self, at: usize) -> &'a [u8] {
        let rest = self.data.get(self.texts.saturating_add(at)..);
        let rest = rest.unwrap_or_default();
        rest.split(|byte| *byte == 0).next().unwrap_or_default()
    }

    /// The byte offsets of all members of these structures, by `structure.member`.
    pub(super) fn members(&self, structures: &[&str]) -> BTreeMap<String, i32> {
        let mut found = BTreeMap::new();
        for kind in self
            .types
            .iter()
            .filter(|kind| kind.kind == STRUCT && kind.count > 0)
        {
            let name = self.text(kind.name);
            if let Some(name) = structures.iter().find(|it| it.as_bytes() == name) {
                self.add_members(name, kind, 0, 0, &mut found);
            }
        }
        found
    }

    fn add_members(
        &self,
        structure: &str,
        kind: &Type,
        base: u32,
        depth: usize,
        found: &mut BTreeMap<String, i32>,
    ) {
        let words = Words(self.data);
        for member in 0..kind.count {
            let at = kind.body + 12 * member;
            let (Some(name), Some(kid), Some(bits)) =
                (words.size(at), words.size(at + 4), words.at(at + 8))
            else {
                return;
            };
            let bits = if kind.has_bit_sizes {
                bits & 0x00ff_ffff
            } else {
                bits
            };
            let offset = base.saturating_add(bits / 8);
            if name != 0 {
                let name = String::from_utf8_lossy(self.text(name));
                let offset = i32::try_from(offset).unwrap_or(i32::MAX);
                found.entry(format!("{structure}.{name}")).or_insert(offset);
            } else if let Some(kid) = self.types.get(kid)
                && matches!(kid.kind, STRUCT | UNION)
                && depth < MAX_DEPTH
            {
                self.add_members(structure, kid, offset, depth + 1, found);
            }
        }
    }

    /// How many arguments a tracepoint passes on.
    pub(super) fn arguments_of(&self, tracepoint: &str) -> Option<usize> {
        let name = format!("btf_trace_{tracepoint}");
        let is_meant =
            |kind: &&Type| kind.kind == TYPEDEF && self.text(kind.name) == name.as_bytes();
        let pointer = self.types.get(self.types.iter().find(is_meant)?.leads_to)?;
        let function = self.types.get(pointer.leads_to)?;
        // The first is the kernel's own.
        (pointer.kind == POINTER && function.kind == FUNCTION_PROTOTYPE)
            .then(|| function.count.saturating_sub(1))
    }
}

struct Words<'a>(&'a [u8]);

impl Words<'_> {
    fn at(&self, at: usize) -> Option<u32> {
        let bytes = self.0.get(at..at.checked_add(4)?)?;
        Some(u32::from_ne_bytes(bytes.try_into().ok()?))
    }

    fn size(&self, at: usize) -> Option<usize> {
        usize::try_from(self.at(at)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_kernel_says_where_a_request_has_its_queue() {
        let data = std::fs::read(super::super::BTF).unwrap();
        let btf = Btf::parse(&data).unwrap();
        let members = btf.members(&["request", "gendisk"]);
        assert!(members.contains_key("request.q") && members.contains_key("gendisk.major"));
        assert_eq!(btf.arguments_of("block_rq_issue"), Some(1));
    }

    #[test]
    fn what_is_cut_short_is_refused() {
        let data = std::fs::read(super::super::BTF).unwrap();
        assert!(Btf::parse(&data[..data.len() / 2]).is_none());
        assert!(Btf::parse(b"no such thing").is_none());
    }
}

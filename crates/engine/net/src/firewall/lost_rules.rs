//! Tells from the kernel's notifications which of the daemon's rules another program removed.

use skep_netlink::nft::{Event, ObservedEvent, Table};

/// What is missing of the rules that this daemon wrote.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct LostRules {
    /// This daemon's tables that are gone.
    pub tables: Vec<Table>,
    /// The rules that let containers' packets pass a restrictive chain.
    pub passage: bool,
    /// Whether more may be missing, because events were lost.
    pub is_unknown: bool,
    /// Whether rules or chains of other programs changed.
    pub is_changed: bool,
    /// The program that did it, as far as the kernel tells.
    pub program: String,
}

impl LostRules {
    /// Whether something of ours does not work now.
    pub fn is_urgent(&self) -> bool {
        !self.tables.is_empty() || self.passage || self.is_unknown
    }

    /// What others took away in these events. `own` is the port of the socket that writes the daemon's tables,
    /// `name` the beginning of their names.
    pub fn among(events: Vec<ObservedEvent>, own: u32, name: &str) -> LostRules {
        let mut loss = LostRules::default();
        let own_prefix = format!("{name}-");
        let is_ours = |table: &Table| table.name == name || table.name.starts_with(&own_prefix);
        for ObservedEvent { by, event } in events {
            match event {
                _ if by == own => {}
                Event::TableGone(table) if is_ours(&table) => loss.tables.push(table),
                Event::TableGone(_) | Event::Changed => loss.is_changed = true,
                Event::RuleGone { comment } => {
                    loss.passage |= comment == name;
                    loss.is_changed = true;
                }
                Event::ForwardDropped => loss.passage = true,
                Event::Missed => loss.is_unknown = true,
                Event::Committed { program } => loss.program = program,
            }
        }
        if loss.is_urgent() || loss.is_changed {
            loss
        } else {
            LostRules::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use skep_netlink::nft::Family;

    use super::*;

    fn check(events: &[(u32, Event)], expect: LostRules) {
        let events = events.iter().cloned();
        let events = events
            .map(|(by, event)| ObservedEvent { by, event })
            .collect();
        assert_eq!(LostRules::among(events, 7, "skep-a"), expect);
    }

    #[test]
    fn only_what_others_take_from_us_is_a_loss() {
        let gone = |name: &str| Event::TableGone(Table::new(Family::Ip, name));
        let rule = |comment: &str| Event::RuleGone {
            comment: comment.into(),
        };
        let by_nft = Event::Committed {
            program: "nft".into(),
        };
        check(
            &[(7, gone("skep-a")), (7, rule("skep-a"))],
            LostRules::default(),
        );
        check(&[(9, by_nft.clone())], LostRules::default());
        let changed = LostRules {
            is_changed: true,
            program: "nft".into(),
            ..LostRules::default()
        };
        for event in [gone("filter"), gone("skep-ab"), rule("x"), Event::Changed] {
            check(&[(9, event), (9, by_nft.clone())], changed.clone());
        }
        let loss = LostRules {
            tables: vec![Table::new(Family::Ip, "skep-a-wg")],
            is_changed: true,
            program: "nft".into(),
            ..LostRules::default()
        };
        check(
            &[(9, gone("filter")), (9, gone("skep-a-wg")), (9, by_nft)],
            loss,
        );
        let passage = LostRules {
            passage: true,
            ..LostRules::default()
        };
        let with_rule = LostRules {
            is_changed: true,
            ..passage.clone()
        };
        check(&[(9, rule("skep-a"))], with_rule);
        check(&[(9, Event::ForwardDropped)], passage);
        let unknown = LostRules {
            is_unknown: true,
            ..LostRules::default()
        };
        check(&[(0, Event::Missed)], unknown);
    }
}

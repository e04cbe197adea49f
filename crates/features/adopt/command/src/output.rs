//! Prints the findings, differences and cleanup of `skep adopt`.

use crate::cleanup::Cleanup;
use crate::fact::Fact;
use crate::finding::{Finding, Verdict};

pub(crate) fn show_differences(differences: &[Fact]) {
    if differences.is_empty() {
        println!("The check has found no unannounced difference.");
        return;
    }
    println!("Differences that were not announced:");
    for fact in differences {
        println!("  {}.", fact.as_difference());
    }
    println!(
        "`skep swarm doctor` shows them until they are gone, or until you run `skep adopt --accept`."
    );
}

/// Prints findings: blockers first, migrated objects last.
pub(crate) fn show(findings: &[Finding]) {
    for (verdict, title) in [
        (Verdict::Blocker, "Blockers (fix these first):"),
        (Verdict::Warning, "Not migrated, or changed:"),
        (Verdict::Migrated, "To be migrated:"),
    ] {
        let mut all = findings
            .iter()
            .filter(|it| it.verdict == verdict)
            .peekable();
        if all.peek().is_some() {
            println!("{title}");
        }
        for finding in all {
            println!("  {}", finding.what);
            if !finding.advice.is_empty() {
                println!("    {}.", finding.advice.trim_end_matches('.'));
            }
        }
    }
}

pub(crate) fn show_cleanup(cleanup: &Cleanup, removed: &str, kept: &str) {
    for line in cleanup.removed_lines() {
        println!("{removed} {line}");
    }
    for (path, reason) in &cleanup.keep {
        println!("{kept} {} ({reason})", path.display());
    }
}

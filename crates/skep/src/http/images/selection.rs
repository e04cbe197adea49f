//! Selects images by the filters of a list or a prune.

use std::time::SystemTime;

use skep_engine::Filters;
use skep_image::{Image, Images};
use skep_objects::go_duration::parse_length;
use skep_objects::go_pattern::GoPattern;
use skep_objects::reference::Reference;
use time::OffsetDateTime;

use super::summary::created;
use crate::http::error::{ApiError, Result};
use skep_api::log_options::time_parameter;

/// Images that pass the filters, newest first; with `all` also those that are only steps to others.
pub fn list(images: &Images, filters: &Filters, all: bool) -> Result<Vec<Image>> {
    let bound = |name: &str| -> Result<Option<OffsetDateTime>> {
        let Some(reference) = filters.get(name).next() else {
            return Ok(None);
        };
        Ok(Some(created(&images.resolve(reference)?)))
    };
    let (before, since) = (bound("before")?, bound("since")?);
    let until = until(filters)?;
    let dangling = filters.flag("dangling")?;
    let patterns = filters.get("reference").map(GoPattern::parse);
    let patterns: Option<Vec<GoPattern>> = patterns.collect();
    let patterns = patterns.ok_or_else(|| ApiError::invalid("syntax error in pattern"))?;
    let is_meant = |name: &Reference| {
        let names = [name.familiar(), name.familiar_name()];
        let mut names = names.iter();
        names.any(|name| patterns.iter().any(|pattern| pattern.matches(name)))
    };
    let parents = images.parents();
    let passes = |image: &Image| {
        if !all && image.is_intermediate(&parents) {
            return false;
        }
        let at = created(image);
        let labels = image.config.labels().unwrap_or_default();
        dangling.is_none_or(|wanted| wanted == image.tags.is_empty())
            && before.is_none_or(|before| at < before)
            && since.is_none_or(|since| at > since)
            && until.is_none_or(|until| at < until)
            && filters.labels("label", &labels)
            && filters.labels_absent(&labels)
            && (patterns.is_empty() || image.tags.iter().chain(&image.digests).any(is_meant))
    };
    let mut chosen: Vec<Image> = images.list().into_iter().filter(passes).collect();
    if !patterns.is_empty() {
        // An image that is meant by one of its names is listed under that name only.
        for image in &mut chosen {
            image.tags.retain(is_meant);
            image.digests.retain(is_meant);
        }
    }
    chosen.sort_by_key(|image| (std::cmp::Reverse(created(image)), image.id().to_owned()));
    Ok(chosen)
}

/// `until`: a time, or how long ago (`24h`).
fn until(filters: &Filters) -> Result<Option<OffsetDateTime>> {
    let Some(text) = filters.get("until").next() else {
        return Ok(None);
    };
    let at = match parse_length(text) {
        Some(ago) => SystemTime::now().checked_sub(ago),
        None => time_parameter("until", text)?,
    };
    Ok(Some(
        at.map_or(OffsetDateTime::UNIX_EPOCH, OffsetDateTime::from),
    ))
}

/// Images that a prune must keep, because the filters do not select them.
pub struct PruneExceptions {
    filters: Filters,
    until: Option<OffsetDateTime>,
}

impl PruneExceptions {
    pub fn new(filters: &Filters) -> Result<Self> {
        Ok(Self {
            filters: filters.clone(),
            until: until(filters)?,
        })
    }

    /// Whether the image stays.
    pub fn keeps(&self, image: &Image) -> bool {
        let labels = image.config.labels().unwrap_or_default();
        self.until.is_some_and(|until| created(image) >= until)
            || !self.filters.labels("label", &labels)
            || !self.filters.labels_absent(&labels)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_go_s() {
        assert_eq!(
            parse_length("1h30m"),
            Some(std::time::Duration::from_secs(5400))
        );
        assert_eq!(
            parse_length("24h"),
            Some(std::time::Duration::from_secs(86_400))
        );
        assert_eq!(parse_length("2026-01-01"), None);
        assert_eq!(parse_length("1795414622"), None);
    }
}

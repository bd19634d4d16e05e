//! Splits ranges that have grown too large: at a value of a table group if one has most of the bytes, else at a key between groups.

use super::SqlNode;
use sql_catalog::catalog::TableGroup;
use sql_catalog::txn_error;
use sql_types::Result;
use storage::engine::Span;
use storage::key::prefix_end;
use txn::{SpanSet, SplitAt};

/// Neither side of a split that follows groups may be lighter than this part of the bytes that it divides: a tenth.
const LIGHTEST: u64 = 10;

impl SqlNode {
    /// Splits every range of tables that holds more than `max` bytes, once. To be called periodically; reads the engine.
    pub async fn split_by_size(&self, max: u64) -> Result<()> {
        let (mut groups, placed) = (None, self.db.placed_ranges());
        for range in self.db.ranges().overlapping(&txn::lasting()) {
            // The placer has measured it since its last writes, or soon will.
            if placed.get(&range.range).and_then(|status| status.bytes).is_some_and(|bytes| bytes <= max) {
                continue;
            }
            // The catalog does not tell yet which group such storage belongs to.
            let unfinished = SpanSet::from_iter(self.db.unfinished_storage());
            let held = self.without_change_log(&range.spans).await?.difference(&unfinished);
            let bytes = self.bytes(&held).await?;
            if bytes <= max {
                continue;
            }
            let mut here = vec![];
            for group in groups.get_or_insert_with(|| self.table_groups()).clone() {
                here.push(self.with_values(group, &range.spans).await?);
            }
            if let Some(at) = self.split_point(&here, &held, bytes).await? {
                self.db.split_range(&range, at).await.map_err(txn_error)?;
            }
        }
        Ok(())
    }

    /// The change log does not count, since its shards cannot split. An empty log leaves the spans whole.
    async fn without_change_log(&self, held: &SpanSet) -> Result<SpanSet> {
        let log = held.intersection(&SpanSet::from_iter(txn::change_log_spans()));
        Ok(if log.is_empty() || self.bytes(&log).await? == 0 { held.clone() } else { held.difference(&log) })
    }

    async fn split_point(
        &self,
        groups: &[TableGroup],
        held: &SpanSet,
        bytes: u64,
    ) -> Result<Option<SplitAt>> {
        let at_key = self.split_at_key(held, bytes).await?;
        let given = match (self.dominant(groups, held, bytes).await?, &at_key) {
            (Some((group, own)), _) => self.upper_half(group, held, &own).await?,
            (None, Some(at)) => self.with_whole_groups(groups, held, at, bytes).await?,
            (None, None) => None,
        };
        Ok(given.map(SplitAt::Spans).or(at_key))
    }

    /// The group that has most of a range's `bytes`, with its keys there.
    async fn dominant<'g>(
        &self,
        groups: &'g [TableGroup],
        held: &SpanSet,
        bytes: u64,
    ) -> Result<Option<(&'g TableGroup, SpanSet)>> {
        for group in groups.iter().filter(|group| !group.is_one_span()) {
            let own = held.intersection(&group.spans());
            if !own.is_empty() && self.bytes(&own).await? > bytes / 2 {
                return Ok(Some((group, own)));
            }
        }
        Ok(None)
    }

    /// What a split at a key gives away, with each group that it would divide on one side. `None`: it divides none.
    async fn with_whole_groups(
        &self,
        groups: &[TableGroup],
        held: &SpanSet,
        at: &SplitAt,
        bytes: u64,
    ) -> Result<Option<SpanSet>> {
        let upper = match at {
            SplitAt::Key(lo) => held.intersection(&Span { lo: lo.clone(), ..txn::lasting() }.into()),
            SplitAt::Spans(given) => given.clone(),
        };
        let groups = groups.iter().filter(|group| !group.is_one_span());
        let own = groups.map(|group| held.intersection(&union(&group.spans(), &group.keyless_spans())));
        let is_divided =
            |own: &SpanSet| !own.intersection(&upper).is_empty() && !own.difference(&upper).is_empty();
        let divided: Vec<SpanSet> = own.filter(is_divided).collect();
        if divided.is_empty() {
            return Ok(None);
        }
        let mut given = divided.iter().fold(upper.clone(), |given, own| given.difference(own));
        let mut weight = self.bytes(&given).await?;
        for own in &divided {
            let more = self.bytes(own).await?;
            if 2 * weight + more < bytes {
                (given, weight) = (union(&given, own), weight + more);
            }
        }
        Ok((weight.min(bytes.saturating_sub(weight)) > bytes / LIGHTEST).then_some(given))
    }

    /// Looks for the middle in the heaviest member. `own` are the group's keys among those that the range holds.
    async fn upper_half(&self, group: &TableGroup, held: &SpanSet, own: &SpanSet) -> Result<Option<SpanSet>> {
        let tables = group.members().iter().filter(|member| member.index.is_none());
        let tables = tables.map(|member| own.intersection(&member.span().into())).collect();
        let Some((_, mut rest)) = self.heaviest(tables).await? else { return Ok(None) };
        let whole = self.bytes(own).await?;
        // If the lowest value has half of the rows, the middle of the others is the next try.
        for _ in 0..2 {
            let Some(key) = self.db.middle_key(rest.clone()).await.map_err(txn_error)? else { break };
            let Some(value) = group.value_of(&key) else { break };
            let upper = own.intersection(&group.spans_from(&value));
            if self.bytes(&upper).await?.min(self.bytes(&own.difference(&upper)).await?) > whole / LIGHTEST {
                return Ok(group.split(held, &value));
            }
            let of_value = group.members().iter().filter_map(|member| member.key_of(&value));
            let Some(passed) = of_value.into_iter().find(|prefix| key.starts_with(prefix)) else { break };
            rest = rest.intersection(&Span { lo: prefix_end(&passed), hi: vec![] }.into());
        }
        Ok(None)
    }

    async fn split_at_key(&self, held: &SpanSet, bytes: u64) -> Result<Option<SplitAt>> {
        // A large table leaves alone, and the groups in the spans behind it stay whole.
        if held.len() > 1 {
            let lasting = held.intersection(&txn::lasting().into());
            let spans = lasting.iter().map(|span| span.clone().into()).collect();
            if let Some((_, span)) = self.heaviest(spans).await?.filter(|(own, _)| *own > bytes / 2) {
                let key = self.db.middle_key(span.clone()).await.map_err(txn_error)?;
                return Ok(key.map(|lo| SplitAt::Spans(span.intersection(&Span { lo, hi: vec![] }.into()))));
            }
        }
        Ok(self.db.middle_key(held.clone()).await.map_err(txn_error)?.map(SplitAt::Key))
    }

    async fn heaviest(&self, candidates: Vec<SpanSet>) -> Result<Option<(u64, SpanSet)>> {
        let mut weighed = vec![];
        for spans in candidates {
            weighed.push((self.bytes(&spans).await?, spans));
        }
        Ok(weighed.into_iter().max_by_key(|(bytes, _)| *bytes))
    }

    async fn bytes(&self, spans: &SpanSet) -> Result<u64> {
        self.db.approx_bytes_of(spans.clone()).await.map_err(txn_error)
    }
}

fn union(a: &SpanSet, b: &SpanSet) -> SpanSet {
    a.iter().chain(b.iter()).cloned().collect()
}

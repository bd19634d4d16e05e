//! Headlines of several short extents: `MaxFragments`.

use super::Headline;
use sql_types::{Result, interrupt};

/// An extent that begins and ends with words of the query.
struct Extent {
    first: usize,
    last: usize,
    words: usize,
    wanted: usize,
    /// Shown, or in the way of one that is.
    taken: bool,
}

impl Headline<'_> {
    pub(super) fn show_fragments(&mut self) -> Result<()> {
        let mut extents = self.extents()?;
        let mut shown = 0;
        while shown < self.options.fragments {
            // The most words of the query, then the shortest.
            interrupt::check(extents.len())?;
            let free = extents.iter().enumerate().filter(|(_, extent)| !extent.taken && extent.wanted > 0);
            let best = free.min_by_key(|(at, extent)| (std::cmp::Reverse(extent.wanted), extent.words, *at));
            let Some(best) = best.map(|(at, _)| at) else { break };
            let (first, last) = self.widened(&extents[best]);
            self.show(first, last);
            shown += 1;
            for extent in &mut extents {
                extent.taken |= extent.first <= last && extent.last >= first;
            }
            extents[best].taken = true;
        }
        if shown == 0 {
            self.show_beginning();
        }
        Ok(())
    }

    /// Every cover, cut where it is too long.
    fn extents(&self) -> Result<Vec<Extent>> {
        let mut extents = Vec::new();
        let mut from = 0;
        while let Some((first, last)) = self.cover(from, self.options.max_cover())? {
            let mut start = first;
            while start <= last {
                let extent = self.next_extent(start, last);
                start = extent.last + 1;
                extents.push(extent);
            }
            from = first + 1;
        }
        Ok(extents)
    }

    fn next_extent(&self, start: usize, last: usize) -> Extent {
        let wanted = |at: &usize| self.all_tokens[*at].is_wanted();
        let first = (start..=last).find(wanted).unwrap_or(last);
        let (mut words, mut found, mut end) = (0, 0, first);
        while end <= last && words < self.options.max {
            words += usize::from(!self.all_tokens[end].is_no_word());
            found += usize::from(wanted(&end));
            end += 1;
        }
        if end >= last {
            return Extent { first, last, words, wanted: found, taken: false };
        }
        // Back to a word of the query.
        let mut at = end;
        while at > first && !wanted(&at) {
            words = words.saturating_sub(usize::from(!self.all_tokens[at].is_no_word()));
            at -= 1;
        }
        Extent { first, last: at, words, wanted: found, taken: false }
    }

    /// An extent with words around it, as many as fit.
    fn widened(&self, extent: &Extent) -> (usize, usize) {
        let (max, short) = (self.options.max, self.options.short);
        let mut words = extent.words;
        let (mut first, mut last) = (extent.first, extent.last);
        if words >= max {
            return (first, last);
        }
        let (room, mut added) = ((max - words) / 2, 0);
        while first > 0 && added < room && !self.all_tokens[first - 1].shown {
            first -= 1;
            added += usize::from(!self.all_tokens[first].is_no_word());
        }
        words += added;
        while first < extent.first && self.all_tokens[first].is_bad_end(short) {
            words -= usize::from(!self.all_tokens[first].is_no_word());
            first += 1;
        }
        while last + 1 < self.all_tokens.len() && words < max && !self.all_tokens[last + 1].shown {
            last += 1;
            words += usize::from(!self.all_tokens[last].is_no_word());
        }
        while last > extent.last && self.all_tokens[last].is_bad_end(short) {
            last -= 1;
        }
        (first, last)
    }
}

//! Headlines of several short extents: `MaxFragments`.

use super::Headline;

/// An extent that begins and ends with words of the query.
struct Stretch {
    first: usize,
    last: usize,
    words: usize,
    wanted: usize,
    /// Shown, or in the way of one that is.
    taken: bool,
}

impl Headline<'_> {
    pub(super) fn show_fragments(&mut self) {
        let mut stretches = self.stretches();
        let mut shown = 0;
        while shown < self.options.fragments {
            // The most words of the query, then the shortest.
            let free =
                stretches.iter().enumerate().filter(|(_, stretch)| !stretch.taken && stretch.wanted > 0);
            let best =
                free.min_by_key(|(at, stretch)| (std::cmp::Reverse(stretch.wanted), stretch.words, *at));
            let Some(best) = best.map(|(at, _)| at) else { break };
            let (first, last) = self.widened(&stretches[best]);
            self.show(first, last);
            shown += 1;
            for stretch in &mut stretches {
                stretch.taken |= stretch.first <= last && stretch.last >= first;
            }
            stretches[best].taken = true;
        }
        if shown == 0 {
            self.show_beginning();
        }
    }

    /// Every cover, cut where it is too long.
    fn stretches(&self) -> Vec<Stretch> {
        let mut stretches = Vec::new();
        let mut from = 0;
        while let Some((first, last)) = self.cover(from, self.options.longest_cover()) {
            let mut start = first;
            while start <= last {
                let stretch = self.next_stretch(start, last);
                start = stretch.last + 1;
                stretches.push(stretch);
            }
            from = first + 1;
        }
        stretches
    }

    fn next_stretch(&self, start: usize, last: usize) -> Stretch {
        let wanted = |at: &usize| self.pieces[*at].is_wanted();
        let first = (start..=last).find(wanted).unwrap_or(last);
        let (mut words, mut found, mut end) = (0, 0, first);
        while end <= last && words < self.options.max {
            words += usize::from(!self.pieces[end].is_no_word());
            found += usize::from(wanted(&end));
            end += 1;
        }
        if end >= last {
            return Stretch { first, last, words, wanted: found, taken: false };
        }
        // Back to a word of the query.
        let mut at = end;
        while at > first && !wanted(&at) {
            words = words.saturating_sub(usize::from(!self.pieces[at].is_no_word()));
            at -= 1;
        }
        Stretch { first, last: at, words, wanted: found, taken: false }
    }

    /// An extent with words around it, as many as fit.
    fn widened(&self, stretch: &Stretch) -> (usize, usize) {
        let (max, short) = (self.options.max, self.options.short);
        let mut words = stretch.words;
        let (mut first, mut last) = (stretch.first, stretch.last);
        if words >= max {
            return (first, last);
        }
        let (room, mut added) = ((max - words) / 2, 0);
        while first > 0 && added < room && !self.pieces[first - 1].shown {
            first -= 1;
            added += usize::from(!self.pieces[first].is_no_word());
        }
        words += added;
        while first < stretch.first && self.pieces[first].is_bad_end(short) {
            words -= usize::from(!self.pieces[first].is_no_word());
            first += 1;
        }
        while last + 1 < self.pieces.len() && words < max && !self.pieces[last + 1].shown {
            last += 1;
            words += usize::from(!self.pieces[last].is_no_word());
        }
        while last > stretch.last && self.pieces[last].is_bad_end(short) {
            last -= 1;
        }
        (first, last)
    }
}

//! A share of the suite files, for a cluster on which all of them would take too long.

use std::fmt;
use std::num::NonZeroUsize;
use std::str::FromStr;

/// One of `count` disjoint shares. Its text is `K/N`, where K counts modulo N, so that a growing K rotates through all shares.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    index: usize,
    count: NonZeroUsize,
}

impl Share {
    /// Neighbouring files go to different shares, so that each share has files of most areas.
    pub fn select<T>(self, files: Vec<T>) -> Vec<T> {
        files.into_iter().skip(self.index).step_by(self.count.get()).collect()
    }
}

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Share, Self::Err> {
        match text
            .split_once('/')
            .map(|(index, count)| (index.parse::<usize>(), count.parse::<NonZeroUsize>()))
        {
            Some((Ok(index), Ok(count))) => Ok(Share { index: index % count, count }),
            _ => Err("expected K/N, with N above 0"),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_shares_cover_each_file_once() {
        let shares =
            ["8/3", "9/3", "10/3"].map(|text| text.parse::<Share>().unwrap().select(vec![0, 1, 2, 3]));
        assert_eq!(shares, [vec![2], vec![0, 3], vec![1]]);
        assert!(["1/0", "1", "/3"].iter().all(|text| text.parse::<Share>().is_err()));
    }
}

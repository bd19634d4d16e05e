//! The terminal at standard input: its modes, its size and its keys.

use std::io::{self, Read, Write};
use std::mem::MaybeUninit;

/// While this exists, keys arrive one by one, and are neither shown nor turned into signals.
pub(crate) struct RawMode(libc::termios);

impl RawMode {
    pub(crate) fn enter() -> io::Result<RawMode> {
        let mut saved = MaybeUninit::<libc::termios>::zeroed();
        // SAFETY: the pointer is valid for the call, and all fields are integers.
        let (status, saved) =
            unsafe { (libc::tcgetattr(libc::STDIN_FILENO, saved.as_mut_ptr()), saved.assume_init()) };
        if status != 0 {
            return Err(io::Error::last_os_error());
        }
        let mut raw = saved;
        raw.c_lflag &= !(libc::ICANON | libc::ECHO | libc::ISIG | libc::IEXTEN);
        (raw.c_cc[libc::VMIN], raw.c_cc[libc::VTIME]) = (1, 0);
        set_mode(&raw).map(|()| RawMode(saved))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = set_mode(&self.0);
    }
}

fn set_mode(mode: &libc::termios) -> io::Result<()> {
    // SAFETY: the pointer is valid for the call.
    if unsafe { libc::tcsetattr(libc::STDIN_FILENO, libc::TCSANOW, mode) } == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}

/// Gives a signal its default effect on this process.
pub(crate) fn raise(signal: libc::c_int) {
    // SAFETY: neither call takes a pointer.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
}

/// Returns the numbers of columns and rows.
pub(crate) fn size() -> (usize, usize) {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: the request writes one `winsize`, or nothing.
    unsafe { libc::ioctl(libc::STDOUT_FILENO, libc::TIOCGWINSZ, &raw mut size) };
    if size.ws_col == 0 || size.ws_row == 0 { (80, 24) } else { (size.ws_col.into(), size.ws_row.into()) }
}

/// A special key is given as the combination that does the same in Emacs, so Left is `Control('b')`.
#[derive(PartialEq, Eq)]
pub(crate) enum Key {
    /// The text is a typed character or a paste.
    Text(String),
    Control(char),
    Alt(char),
    Enter,
    Tab,
    Backspace,
    Delete,
    Unknown,
}

fn read_byte() -> io::Result<u8> {
    let mut byte = [0];
    io::stdin().read_exact(&mut byte).map(|()| byte[0])
}

pub(crate) fn read_key() -> io::Result<Key> {
    Ok(match read_byte()? {
        b'\r' | b'\n' => Key::Enter,
        b'\t' => Key::Tab,
        0x08 | 0x7f => Key::Backspace,
        0x1b => match read_byte()? {
            b'[' | b'O' => read_sequence()?,
            byte => Key::Alt(byte.into()),
        },
        byte @ ..b' ' => Key::Control((byte + 0x60).into()),
        first => {
            let rest = (1..first.leading_ones().min(4)).map(|_| read_byte());
            String::from_utf8([Ok(first)].into_iter().chain(rest).collect::<io::Result<_>>()?)
                .map_or(Key::Unknown, Key::Text)
        }
    })
}

fn read_sequence() -> io::Result<Key> {
    let mut sequence = vec![];
    while sequence.last().is_none_or(|byte| (b' '..b'@').contains(byte)) {
        sequence.push(read_byte()?);
    }
    Ok(match &sequence[..] {
        b"A" => Key::Control('p'),
        b"B" => Key::Control('n'),
        b"C" => Key::Control('f'),
        b"D" => Key::Control('b'),
        b"H" | b"1~" | b"7~" => Key::Control('a'),
        b"F" | b"4~" | b"8~" => Key::Control('e'),
        b"1;5C" | b"1;3C" => Key::Alt('f'),
        b"1;5D" | b"1;3D" => Key::Alt('b'),
        b"3~" => Key::Delete,
        b"200~" => read_paste()?,
        _ => Key::Unknown,
    })
}

fn read_paste() -> io::Result<Key> {
    let mut pasted = vec![];
    loop {
        pasted.push(read_byte()?);
        if let Some(text) = pasted.strip_suffix(b"\x1b[201~") {
            return Ok(Key::Text(String::from_utf8_lossy(text).into_owned()));
        }
    }
}

/// Returns `None` if the user gives up.
pub(crate) fn read_password(prompt: &str) -> io::Result<Option<String>> {
    let (_mode, mut password) = (RawMode::enter()?, String::new());
    write!(io::stderr(), "{prompt}")?;
    loop {
        match read_key()? {
            Key::Text(text) => password += &text,
            Key::Backspace => _ = password.pop(),
            Key::Control('u') => password.clear(),
            key @ (Key::Enter | Key::Control('c' | 'd')) => {
                return writeln!(io::stderr()).map(|()| (key == Key::Enter).then_some(password));
            }
            _ => {}
        }
    }
}

//! The terminal: its size, its signals, and the prompt for a password.

use std::io::{self, BufRead, Write};
use std::mem::MaybeUninit;

/// Reads a line without showing it. Returns `None` after Ctrl-C or Ctrl-D.
pub(crate) fn read_password(prompt: &str) -> io::Result<Option<String>> {
    let mut saved = MaybeUninit::<libc::termios>::zeroed();
    // SAFETY: the pointer is valid for the call, and all fields are integers.
    let (status, saved) =
        unsafe { (libc::tcgetattr(libc::STDIN_FILENO, saved.as_mut_ptr()), saved.assume_init()) };
    if status != 0 {
        return Err(io::Error::last_os_error());
    }
    // Ctrl-C ends the line, since a signal would leave the terminal without its echo.
    let mut silent = saved;
    silent.c_lflag = (saved.c_lflag | libc::ICANON) & !(libc::ECHO | libc::ISIG);
    silent.c_cc[libc::VEOL] = saved.c_cc[libc::VINTR];
    set_mode(&silent)?;
    // In canonical mode, one read returns one line.
    let mut stdin = io::stdin().lock();
    let line = write!(io::stderr(), "{prompt}").and_then(|()| stdin.fill_buf().map(<[u8]>::to_vec));
    set_mode(&saved)?;
    let line = line?;
    stdin.consume(line.len());
    writeln!(io::stderr())?;
    Ok(line.strip_suffix(b"\n").map(|password| String::from_utf8_lossy(password).into_owned()))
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

/// Returns the number of rows.
pub(crate) fn height() -> usize {
    size().0
}

/// Returns the number of columns.
pub(crate) fn width() -> usize {
    size().1
}

fn size() -> (usize, usize) {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: the request writes one `winsize`, or nothing.
    unsafe { libc::ioctl(libc::STDOUT_FILENO, libc::TIOCGWINSZ, &raw mut size) };
    if size.ws_row == 0 || size.ws_col == 0 { (24, 80) } else { (size.ws_row.into(), size.ws_col.into()) }
}

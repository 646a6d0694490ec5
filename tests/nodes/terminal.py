"""Pastes commands into an interactive shell in a terminal of 80 columns, and prints what a user could copy from it.

A line that the terminal wraps stays one line, as in a copy. A line that a program breaks does not. The paste is not
bracketed, so a program that reads the terminal can swallow the lines that follow it.

The exit code is that of the first command that failed.
"""

import argparse
import codecs
import fcntl
import os
import pty
import re
import select
import struct
import sys
import termios
import time
from collections.abc import Iterator

ROWS, COLUMNS = 50, 80

# Each prompt is an invisible mark. The shell's main prompt has the last exit code, and that of a continued line has 0.
PROMPT = re.compile(r"\x1b\]133;D;(\d+)\x07")
SHELLS: dict[str, tuple[list[str], dict[str, str]]] = {
    "bash": (["--norc", "-i"], {"PS1": r"\[\e]133;D;$?\a\]", "PS2": r"\[\e]133;D;0\a\]"}),
    "zsh": (["-f", "-i", "+o", "promptcr"], {"PS1": "%{\x1b]133;D;%?\x07%}", "PS2": "%{\x1b]133;D;0\x07%}"}),
}


def start(shell: str) -> tuple[int, int]:
    """Returns the shell's process ID and its terminal."""
    pid, terminal = pty.fork()
    if pid == 0:
        options, prompts = SHELLS[shell]
        fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, COLUMNS, 0, 0))
        os.execvpe(shell, [shell, *options], {**os.environ, **prompts, "TERM": "xterm", "HISTFILE": ""})
    return pid, terminal


def output(terminal: int, seconds: int) -> Iterator[str]:
    """Yields what arrives on the terminal, until the shell exits or the time is up."""
    deadline = time.monotonic() + seconds
    decoder = codecs.getincrementaldecoder("utf-8")("replace")
    while (left := deadline - time.monotonic()) > 0 and select.select([terminal], [], [], left)[0]:
        try:
            data = os.read(terminal, 65536)
        except OSError:
            return
        if not data:
            return
        yield decoder.decode(data)


def show(line: str) -> None:
    """Prints what stays on the screen of a line, without colors and without the echo of a command."""
    before, *prompt = PROMPT.split(line)
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", before.rstrip("\r").rpartition("\r")[2])
    if text or not prompt:
        print(text, flush=True)


def paste(terminal: int, commands: list[str], answer: tuple[str, str] | None, seconds: int) -> int:
    """Returns once the shell has run all commands. It prompts before each of their lines, and after the last."""
    codes: list[int] = []
    line = ""
    is_pasted = False

    for text in output(terminal, seconds):
        *complete, line = (line + text).split("\n")
        for each in complete:
            show(each)
            codes += map(int, PROMPT.findall(each))

        prompts = codes + [int(code) for code in PROMPT.findall(line)]
        if len(prompts) > len(commands):
            show(line)
            return next(filter(None, prompts), 0)

        if prompts and not is_pasted:
            os.write(terminal, "".join(f"{command}\n" for command in commands).encode())
            is_pasted = True
        if answer and answer[0] in line:
            os.write(terminal, f"{answer[1]}\n".encode())
            answer = None

    show(line)
    print(f"error: the shell exited, or did not run all commands within {seconds}s", file=sys.stderr)
    return 124


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--shell", choices=SHELLS, default="bash")
    parser.add_argument("--answer", nargs=2, metavar=("QUESTION", "TEXT"), help="type TEXT when QUESTION appears")
    parser.add_argument("--timeout", type=int, default=1200, metavar="SECONDS")
    parser.add_argument("commands")
    arguments = parser.parse_args()
    commands: list[str] = arguments.commands.splitlines()
    if not commands:
        parser.error("there is no command to paste")

    pid, terminal = start(arguments.shell)
    code = paste(terminal, commands, arguments.answer, arguments.timeout)

    # The hangup ends the shell and its jobs.
    os.close(terminal)
    os.waitpid(pid, 0)
    return code


if __name__ == "__main__":
    sys.exit(main())

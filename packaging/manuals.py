"""Generates the man pages and bash completions from the help output of the programs.

    manuals.py BUILD_DIR OUT_DIR
"""

import re
import subprocess
import sys
from pathlib import Path

PAGES = {"raftkv-server": 1, "raftkv-cli": 1, "raftkv.conf": 5, "raftkv-recover": 8}
FLAG = re.compile(r"^  (--[\w-]+=?)", re.MULTILINE)
# In the overview of raftkv-cli: a name of one or two words, then a summary.
COMMAND = re.compile(r"^  ([a-z]+(?: [a-z]+)?)  +(\S.*)", re.MULTILINE)

CONF_DESCRIPTION = """\
The service reads /etc/raftkv/raftkv.conf. Each line has the form 'name = value', and # starts a comment. Sizes accept the
units KiB, MiB and GiB. An unknown name or an invalid value is an error; use raftkv-server --check_config to validate the file.

Settings that can be changed at runtime take effect after systemctl reload raftkv. All others require a restart.
A default marked (*) is halved if less than 3 GiB of memory is available to the process, and halved again below 1.5 GiB and
below 768 MiB.

The file may also contain the cluster-wide settings that raftkv-server(1) lists, such as maxmemory-policy.
"""

SERVER_COMPLETION = """\
_raftkv_server() {
  local cur=${COMP_WORDS[COMP_CWORD]}
  [[ $cur == -* ]] || return
  mapfile -t COMPREPLY < <(compgen -W '--help --version @FLAGS@' -- "$cur")
  [[ ${COMPREPLY[0]-} != *= ]] || compopt -o nospace
}
complete -o default -F _raftkv_server raftkv-server
"""

CLI_COMPLETION = """\
_raftkv_cli() {
  local before="${COMP_WORDS[*]:1:COMP_CWORD-1}" words=
  case "${before#help } " in
@CASES@
  esac
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "${COMP_WORDS[COMP_CWORD]}")
}
complete -o default -F _raftkv_cli raftkv-cli
"""


def printed(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, encoding="utf-8", timeout=60).stdout


def roff(text):
    text = text.replace("\\", r"\e").replace("-", r"\-").replace("'", r"\(aq").replace("µ", r"\(mc")
    # A long list without blanks may be broken after its commas.
    return r"\&" + re.sub(r",(?=\S)", r",\\:", text)


def body_of(text, heading=".SH"):
    """Help has headings that end with a colon, terms indented by two blanks, and their meanings indented by six."""
    lines = text.splitlines()
    for line, following in zip(lines, [*lines[1:], ""]):
        if not line:
            yield ".PP"
        elif line[0] != " " and line.endswith(":") and following.startswith("  "):
            yield f"{heading} {roff(line[:-1].upper() if heading == '.SH' else line[:-1])}"
        elif command := COMMAND.match(line):
            yield from (".TP", rf"\fB{roff(command[1])}\fR", roff(command[2]))
        elif re.match(r"  \S", line) and following.startswith(" " * 6):
            yield from (".TP", rf"\fB{roff(line.strip())}\fR")
        else:
            yield roff(line.strip())


def page(name, version, summary, body):
    others = ", ".join(rf"\fB{roff(other)}\fR({section})" for other, section in PAGES.items() if other != name)
    lines = [
        f'.TH {name.upper()} {PAGES[name]} "" "RaftKV {version}"',
        *(".nh", ".ad l", ".SH NAME", name + r" \- " + summary.rstrip(".")),
        *body,
        *(".SH SEE ALSO", others, ".PP", roff("The documentation in /usr/share/doc/raftkv/docs")),
    ]
    return "\n".join(lines) + "\n"


def program_page(name, version, help_text, more=()):
    first, rest = help_text.replace("\nUsage:\n", "\nSynopsis:\n").split("\n\n", 1)
    return page(name, version, first.removeprefix(name + ": "), [*body_of(rest), *more])


def commands_of(helps):
    """Flags that all commands have are listed once."""
    entries = {name: re.findall(r"^  --.*\n(?:      .*\n)+", text, re.MULTILINE) for name, text in helps.items()}
    common = [entry for entry in entries["status"] if sum(entry in each for each in entries.values()) > len(helps) / 2]
    yield from body_of("Common flags:\n" + "".join(common))
    yield ".SH COMMANDS"
    for name, text in helps.items():
        yield f".SS {name}"
        yield from body_of(text.split("\n\n")[0].split(": ", 1)[1])
        yield from body_of("".join(entry for entry in entries[name] if entry not in common))


def settings_of(markdown):
    yield ".SH DESCRIPTION"
    yield from body_of(CONF_DESCRIPTION)
    yield ".SH SETTINGS"
    of_one_node = markdown.split("\n## ")[1]
    for row in re.findall(r"^\| `.*", of_one_node, re.MULTILINE):
        plain = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", row).replace("`", "").replace("\\*", "*")
        name, _, default, limits, unit, changes, meaning = (cell.strip() for cell in plain.split("|")[1:-1])
        facts = {"Default": default, "Range": limits, "Unit": unit, "Changeable": changes}
        yield from (".TP", rf"\fB{name}\fR", roff(meaning), ".br")
        yield roff(" ".join(f"{label}: {value}." for label, value in facts.items() if value))


def cli_completion(helps):
    following = {}
    for name in helps:
        first, _, second = name.partition(" ")
        following.setdefault(first, []).extend(second.split())
    flags = {name: " ".join(["--help", *FLAG.findall(text)]) for name, text in helps.items()}
    # The first case that matches counts, and a command may be the first word of another one.
    cases = [f"'{first} ') words='{' '.join(seconds)} {flags.get(first, '')}'" for first, seconds in following.items() if seconds]
    cases += [f"'{name} '*) words='{flags[name]}'" for name in sorted(helps, reverse=True)]
    cases.append(f"' ' | 'help ') words='help --version {' '.join(following)}'")
    return CLI_COMPLETION.replace("@CASES@", "\n".join(f"    {case} ;;" for case in cases))


def main(build, out):
    server, cli = build / "raftkv-server", build / "raftkv-cli"
    version = printed(cli, "--version").split()[1]
    server_help, cli_help = printed(server, "--help"), printed(cli, "--help")
    helps = {name: printed(cli, "help", *name.split()) for name, _ in COMMAND.findall(cli_help)}
    settings = settings_of(printed(server, "--print_settings_md"))
    files = {
        "raftkv-server.1": program_page("raftkv-server", version, server_help),
        "raftkv-cli.1": program_page("raftkv-cli", version, cli_help, commands_of(helps)),
        "raftkv-recover.8": program_page("raftkv-recover", version, printed(Path(__file__).resolve().with_name("raftkv-recover"), "--help")),
        "raftkv.conf.5": page("raftkv.conf", version, "settings file for a RaftKV node", settings),
        "raftkv-server": SERVER_COMPLETION.replace("@FLAGS@", " ".join(FLAG.findall(server_help))),
        "raftkv-cli": cli_completion(helps),
    }
    out.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        (out / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]))

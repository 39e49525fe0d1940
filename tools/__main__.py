"""`python -m tools`: regenerates all generated files and lists the ones that changed."""

from __future__ import annotations

from functools import partial

from tools import commands, etcd_flags, metrics, settings, synchronous
from tools.protocol import files

MADE = {
    commands.FILE: commands.text,
    commands.ZETCDCTL_FILE: commands.zetcdctl_text,
    etcd_flags.FILE: etcd_flags.document,
    metrics.FILE: metrics.text,
    settings.FILE: settings.text,
    **{synchronous.CLIENT / f"{n}.py": partial(synchronous.made, n) for n in synchronous.MADE},
    **files.MADE,
}

if __name__ == "__main__":
    for path, make in MADE.items():
        text = make()
        if not path.exists() or path.read_text() != text:
            path.write_text(text)
            print(f"wrote {path}")

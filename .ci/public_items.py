#!/usr/bin/env python3
"""Fails if a public item that `histories` had in a release is gone or has changed: `.ci/public_items.py RELEASE [COMMIT]`.

It compares the declarations in the documentation of both, built by one rustdoc. Without COMMIT it takes the working tree.
"""

import html
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from shutil import rmtree

ROOT = Path(__file__).resolve().parent.parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve() / "public-items"
# What callers cannot see: the names of parameters, and where lines break.
UNSEEN = re.compile(r"(?<=\()\s*\w+: |(?<=,)\s*\w+: |,\s*(?=\))|(?<=\()\s+")
MOVED = "\nIf an item has only moved, re-export it at its old path with #[doc(inline)]."


def text(markup: str) -> str:
    return html.unescape(re.sub(r"<summary.*?</summary>|<[^>]*>", "", markup))


def declarations(page: str) -> Iterator[str]:
    page = page.partition('id="blanket-implementations"')[0]
    for whole in map(text, re.findall(r'<pre class="rust item-decl">(.*?)</pre>', page, re.DOTALL)):
        if "#[non_exhaustive]" in whole or "private fields" in whole:
            # It may grow.
            yield from whole.splitlines()
        elif whole.startswith("pub trait"):
            yield whole.partition("// Provided method")[0].rstrip("}\n ")
        else:
            yield UNSEEN.sub("", whole) if " fn " in whole else whole
    for header in map(text, re.findall(r'<h[34] class="code-header">(.*?)</h[34]>', page, re.DOTALL)):
        # A trait that is not implemented may come to be, and stable Rust cannot name the other two.
        if not re.search(r" (!\w+|Freeze|UnsafeUnpin) for ", header):
            yield UNSEEN.sub("", header)
    yield from (f"re-export {name}" for name in re.findall(r'id="reexport\.(\w+)"', page))


def items(commit: str | None) -> set[str]:
    with tempfile.TemporaryDirectory() as folder:
        if commit:
            files = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
            subprocess.run(["tar", "--extract", "--touch"], input=files, cwd=folder, check=True)
        rmtree(TARGET / "doc", ignore_errors=True)
        command = ["cargo", "doc", "--quiet", "--locked", "--no-deps", "--package", "histories", "--target-dir", str(TARGET)]
        subprocess.run(command, cwd=folder if commit else ROOT, check=True, env={**os.environ, "RUSTDOCFLAGS": "-A warnings"})
    pages = TARGET / "doc/histories"
    return {
        f"{page.relative_to(pages).with_suffix('')}: {' '.join(declaration.split())}"
        for page in pages.rglob("*.html")
        for declaration in declarations(page.read_text(encoding="utf-8"))
    }


def main(release: str, commit: str | None = None) -> None:
    released = items(release)
    if not all(any(form in item for item in released) for form in (": pub struct ", ": impl ")):
        sys.exit("error: no declarations were found; has rustdoc changed its pages?")
    if lost := sorted(released - items(commit)):
        sys.exit("\n  ".join([f"error: these declarations of {release} are gone or have changed:", *lost]) + MOVED)
    print(f"All {len(released)} declarations of {release} are kept.")


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit(__doc__)
    main(*sys.argv[1:])

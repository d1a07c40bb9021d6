"""The manual's examples, with the package installed outside the checkout."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

PACKAGE = Path(__file__).parents[1]
PAGE = PACKAGE.parents[1] / "docs/integrations/python.md"


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=240, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def wheel(folder):
    """The wheel is built from the source archive, which thus has all that it needs."""
    run(sys.executable, "-m", "build", "--no-isolation", "--outdir", folder, PACKAGE)
    return next(folder.glob("*.whl"))


def git_url(folder):
    shutil.copytree(PACKAGE, folder / "clients/python", ignore=shutil.ignore_patterns(".*"))
    git = ("git", "-C", folder, "-c", "user.name=Test", "-c", "user.email=test@example.com")
    for command in (("init",), ("add", "."), ("commit", "-m", "The package")):
        run(*git, *command)
    return f"git+{folder.as_uri()}#subdirectory=clients/python"


@pytest.mark.parametrize("source", [wheel, git_url])
def test_the_page_runs(source, ayder_node, tmp_path):
    site, program = tmp_path / "site", tmp_path / "page.py"
    offline = ("--no-deps", "--no-index", "--no-build-isolation", "--target", site)
    run(sys.executable, "-m", "pip", "install", *offline, source(tmp_path / "source"))
    *examples, test = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
    place = "import ayder as package; print(package.__file__)"
    text = "\n".join([*examples, place])
    program.write_text(text.replace("http://localhost:1109", ayder_node.url))
    outside = {"cwd": tmp_path, "env": os.environ | {"PYTHONPATH": str(site)}}

    done = run(sys.executable, "-W", "error", program, **outside)

    assert done.stderr == ""
    assert done.stdout.splitlines() == [
        "u17 {'item': 'pen', 'count': 2}",
        "mailed: 3",
        "welcome: sent",
        "orders: [{'n': 2}]",
        "pings: 4950",
        str(site / "ayder/__init__.py"),
    ]
    assert (site / "ayder/py.typed").exists()
    assert ayder_node.client.keys.get("stats/resets").json() == 1
    handler = re.search(r"def mail.*?\n\n", text, re.DOTALL)[0]
    (tmp_path / "test_page.py").write_text(f"from ayder import Job, Transaction\n{handler}{test}")
    assert "1 passed" in run(sys.executable, "-m", "pytest", "-q", "test_page.py", **outside).stdout


@pytest.mark.parametrize("checker", [("mypy", "--strict"), ("pyright",)], ids=lambda it: it[0])
def test_the_examples_pass_a_type_checker(checker, tmp_path):
    for name, page in (("page", PAGE), ("readme", PACKAGE / "README.md")):
        examples = re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)
        (tmp_path / f"{name}.py").write_text("\n".join(examples))
    python = ("--pythonpath", sys.executable) if checker == ("pyright",) else ()
    # The wrapper of pyright would ask PyPI for a newer version.
    env = os.environ | {"PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}

    run(sys.executable, "-m", *checker, *python, "page.py", "readme.py", cwd=tmp_path, env=env)

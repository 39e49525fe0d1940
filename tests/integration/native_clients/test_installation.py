"""Installs each client in a new project by following its README, and runs the example.

Run these tests with `make test-install`.

The commands and examples are read from the READMEs. Only addresses and paths are replaced.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Final

import pytest

from protocol.conformance.matrix import CLIENTS
from tests.integration.cluster import wait_until
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions

pytestmark = [
    pytest.mark.built,
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.usefixtures("command"),
]

_GO: Final = """package main
import ("context"; "fmt"; "zetcd")
func run(ctx context.Context) error {
%s
if err == nil { fmt.Println(string(found.KVs[0].Value)) }
return err
}
func main() { if err := run(context.Background()); err != nil { panic(err) } }
"""
_POM: Final = """<project><modelVersion>4.0.0</modelVersion>
<groupId>example</groupId><artifactId>hello</artifactId><version>1</version>
<dependencies>%s</dependencies></project>"""


class Project:
    """An empty project directory next to a fresh, unbuilt clone of the repository."""

    def __init__(self, language: str, folder: Path, origin: Path, endpoint: str) -> None:
        self.folder, self.clone = folder / "hello", folder / "zetcd"
        self.url, self._endpoint = origin.as_uri(), endpoint
        self.folder.mkdir()
        self.run(f"git clone --quiet {self.url} {self.clone}")
        readme = (self.clone / "clients" / language / "README.md").read_text()
        readme = re.sub(r"tcp://[\w.]+:2382", endpoint, readme)
        self._readme = readme.replace("URL-OF-THIS-REPOSITORY", self.url)

    def block(self, kind: str) -> str:
        """Return the README's first code block in the given language."""
        return str(
            re.findall(rf"^```{kind}\b.*?\n(.*?)^```", self._readme, re.MULTILINE | re.DOTALL)[0]
        )

    def write(self, name: str, text: str) -> None:
        (self.folder / name).write_text(text)

    def run(self, script: str, **variables: str) -> list[str]:
        """Run a shell script in the project directory and return its output lines."""
        done = subprocess.run(
            ["/bin/sh", "-ec", script.replace(" && ", "\n")],
            cwd=self.folder,
            env=os.environ | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, script + done.stdout[-4000:] + done.stderr[-4000:]
        return done.stdout.splitlines()

    def watch(self, command: list[str], key: bytes) -> list[str]:
        """Run an example that watches indefinitely, modify the key, and return the first two output lines."""
        output = self.folder / "output"
        options = ClientOptions(
            user="shop",
            password=(self.folder / "shop/password").read_text(),
            curve=CurveOptions(server_keys_file=str(self.folder / "shop/members.pub")),
        )
        with (
            output.open("w") as file,
            Client(self._endpoint, timeout=60, options=options) as client,
            subprocess.Popen(command, cwd=self.folder, stdout=file) as process,
        ):

            def has_seen() -> bool:
                assert process.poll() is None, output.read_text()
                lines = output.read_text().count("\n")
                if lines:
                    client.put(key, b"new")
                return lines > 1

            try:
                wait_until(has_seen, "the example prints an event")
            finally:
                process.kill()
        return output.read_text().splitlines()[:2]


@pytest.fixture(scope="module")
def origin(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a repository whose main branch contains the current working tree."""
    folder = tmp_path_factory.mktemp("origin") / "zetcd.git"
    git = shutil.which("git") or pytest.skip("git is not installed")
    subprocess.run([git, "init", "--quiet", "--bare", "--initial-branch=main", folder], check=True)
    there = [
        git,
        f"--git-dir={folder}",
        "--work-tree=.",
        "-c",
        "user.name=test",
        "-c",
        "user.email=test@localhost",
    ]
    for words in (["add", "."], ["commit", "--quiet", "--message=all"]):
        subprocess.run([*there, *words], cwd=CLIENTS.parent, check=True)
    return folder


@pytest.fixture
def project(language: str, tmp_path: Path, origin: Path, granted: tuple[str, Path]) -> Project:
    endpoint, credentials = granted
    project = Project(language, tmp_path, origin, endpoint)
    shutil.copytree(credentials, project.folder / "shop")
    return project


@pytest.mark.parametrize("language", ["python"])
def test_python_from_the_url(project: Project) -> None:
    project.write("hello.py", project.block("python"))
    project.run(f"{sys.executable} -m venv venv\n. venv/bin/activate\n{project.block('sh')}")
    assert project.run("venv/bin/python hello.py") == ["hello"]


@pytest.mark.parametrize("language", ["go"])
@pytest.mark.parametrize("line", [0, 1], ids=["url", "clone"])
def test_go(project: Project, line: int) -> None:
    project.write("main.go", _GO % project.block("go"))
    # Go does not accept file:// URLs, so configure git to rewrite the module URL to one, and forbid all other
    # protocols.
    project.write(
        "gitconfig",
        f'[url "{project.url.removesuffix(".git")}"]\ninsteadOf = https://git.invalid/zetcd\n'
        '[protocol]\nallow = never\n[protocol "file"]\nallow = always\n',
    )
    replace = project.block("sh").splitlines()[line].replace("HOST/PATH", "git.invalid/zetcd")
    assert project.run(
        f"go mod init hello\n{replace}\ngo mod tidy\ngo run .",
        GOPRIVATE="git.invalid",
        GONOPROXY="git.invalid",
        GIT_CONFIG_GLOBAL=str(project.folder / "gitconfig"),
    ) == ["hello"]


@pytest.mark.parametrize("language", ["rust"])
def test_rust_from_the_url(project: Project) -> None:
    project.run("cargo init\n" + project.block("sh"))
    project.write("src/main.rs", project.block("rust"))
    assert project.run("cargo run") == ["hello"]


@pytest.mark.parametrize("language", ["typescript"])
def test_typescript_from_a_package(project: Project) -> None:
    install = project.block("sh").replace("~/my-project", str(project.folder))
    install = install.replace("/path/to/zetcd", str(project.clone))
    project.run(f"npm init --yes\ncd {project.clone}\n{install}")
    project.write("hello.mts", project.block("ts"))
    tools = project.clone / "clients/typescript/node_modules"
    project.run(
        f"{tools}/.bin/tsc --strict --module nodenext --typeRoots {tools}/@types --types node hello.mts"
    )
    assert project.watch(["node", "hello.mjs"], b"/shop/color") == ["green", "PUT new"]


@pytest.mark.parametrize("language", ["java"])
def test_java_from_a_package(project: Project) -> None:
    project.run(f"cd {project.clone}\n" + project.block("sh"))
    project.write("pom.xml", _POM % project.block("xml"))
    imports, _, body = project.block("java").partition("\n\n")
    project.write("Hello.java", f"{imports}\nvoid main() throws Exception {{ {body} }}")
    plugin = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0"
    project.run(f"mvn -B -q {plugin}:copy-dependencies")
    command = ["java", "-cp", "target/dependency/*", "Hello.java"]
    assert project.watch(command, b"/shop/job/1") == ["hello", "PUT /shop/job/1"]


@pytest.mark.parametrize("language", ["c"])
@pytest.mark.parametrize("is_static", [False, True], ids=["shared", "static"])
def test_c_installed(project: Project, is_static: bool) -> None:
    build, install, compile_ = project.block("sh").splitlines()
    prefix = project.folder / "prefix"
    options = f"-DCMAKE_INSTALL_LIBDIR=lib {'-DBUILD_SHARED_LIBS=OFF' * is_static}"
    install = install.removeprefix("sudo ").removesuffix(" && sudo ldconfig")
    project.run(
        f"cd {project.clone}\n{build.replace('-S', options + ' -S')}\n{install} --prefix {prefix}"
    )
    project.write("hello.c", project.block("c"))
    assert project.run(
        f"{compile_}\n./a.out",
        PKG_CONFIG_PATH=f"{prefix}/lib/pkgconfig",
        LD_LIBRARY_PATH=f"{prefix}/lib",
    ) == ["hello"]


@pytest.mark.parametrize("language", ["c"])
def test_c_from_the_url(project: Project) -> None:
    project.write("hello.c", project.block("c"))
    head = (
        "cmake_minimum_required(VERSION 4.4)\nproject(hello C)\nadd_executable(myprogram hello.c)\n"
    )
    project.write("CMakeLists.txt", head + project.block("cmake"))
    project.run("cmake -B build\ncmake --build build")
    assert project.run("build/myprogram") == ["hello"]

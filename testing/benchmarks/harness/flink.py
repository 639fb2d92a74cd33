"""Flink as a peer."""
import hashlib
import shutil
import subprocess

from .programs import BENCHMARKS, CACHE, THREADS


def build(name: str, heap: str) -> list[str]:
    """Returns the command that runs a class of ../flink."""
    pom = BENCHMARKS / "flink/pom.xml"
    jars = CACHE / f"flink-{hashlib.sha256(pom.read_bytes()).hexdigest()[:16]}"
    if not (jars / "complete").exists():
        jars.mkdir(exist_ok=True)
        shutil.copy(pom, jars)
        subprocess.run(["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=."], cwd=jars, check=True)
        (jars / "complete").touch()

    source = BENCHMARKS / f"flink/{name}.java"
    subprocess.run(["javac", "-nowarn", "-proc:none", "-d", "classes", "-cp", jars / "*", source], check=True)
    return [
        "java", f"-Xmx{heap}", f"-XX:ActiveProcessorCount={THREADS}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
        "-Djava.io.tmpdir=.", "--sun-misc-unsafe-memory-access=allow", "--enable-native-access=ALL-UNNAMED",
        # Flink uses reflection on these packages.
        *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in ("java.lang", "java.util", "java.time")),
        "-cp", f"classes:{jars}/*", name,
    ]

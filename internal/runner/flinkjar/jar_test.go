package flinkjar

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/fstest"
)

var update = flag.Bool("update", false, "rewrite Main.class")

func TestTheMainClassMatchesItsSource(t *testing.T) {
	jars := os.Getenv("MILLRACE_TEST_FLINK_JARS")
	if jars == "" {
		t.Skip("enable with a JDK 17 and the variables that this prints: go run ./testing/services/flink up -cluster; .ci/soak once does it")
	}
	dir := t.TempDir()
	if out, err := exec.Command("javac", "--release", "11", "-proc:none", "-cp", jars+"/*", "-d", dir, "Main.java").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	compiled, err := os.ReadFile(dir + "/millrace/Main.class")
	if err == nil && *update {
		err = os.WriteFile("Main.class", compiled, 0o644)
	} else if err == nil && !bytes.Equal(compiled, mainClass) {
		err = errors.New("Main.class is outdated; run this test with -update")
	}
	if err != nil {
		t.Error(err)
	}
}

// writeLibrary writes a jar whose files contain the name of the jar.
func writeLibrary(t *testing.T, name string, files ...string) {
	t.Helper()
	content := fstest.MapFS{}
	for _, f := range files {
		content[f] = &fstest.MapFile{Data: []byte(name)}
	}
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	if err := errors.Join(w.AddFS(content), w.Close(), os.WriteFile(name, b.Bytes(), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestLibrariesAreMerged(t *testing.T) {
	t.Chdir(t.TempDir())
	job := Job{Pipeline: []byte("{}")}
	writeLibrary(t, "a.jar", "A.class", "META-INF/services/S", "META-INF/A.SF", "org/apache/flink/F.class")
	if err := Write("job.jar", job, "a.jar"); err == nil || !strings.Contains(err.Error(), "lacks the class") {
		t.Errorf("without Beam's runner: got the error %v", err)
	}
	if left, _ := os.ReadDir("."); len(left) != 1 {
		t.Errorf("a failure has left the files %v", left)
	}

	writeLibrary(t, "b.jar", "A.class", "META-INF/services/S", "org/apache/beam/runners/flink/FlinkPipelineRunner.class")
	if err := Write("job.jar", job, "."); err != nil {
		t.Fatal(err)
	}
	jar, err := zip.OpenReader("job.jar")
	if err != nil {
		t.Fatal(err)
	}
	defer jar.Close()
	for name, want := range map[string]string{
		"A.class": "a.jar", "META-INF/services/S": "a.jar\nb.jar\n", "BEAM-PIPELINE/job/pipeline.json": "{}",
		"millrace/Main.class": string(mainClass), "META-INF/A.SF": "", "org/apache/flink/F.class": "",
	} {
		if got, err := fs.ReadFile(jar, name); string(got) != want {
			t.Errorf("%s has %q, %v; want %q", name, got, err, want)
		}
	}
}

package mutant

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// TestBinaries holds a package's compiled test binaries. Each mutation is compiled into exactly one binary.
type TestBinaries struct{ byMutation map[string]testBinary }

// A testBinary identifies the test binary that contains a mutation, and the number that enables the mutation at run
// time. The number is 0 if the binary contains no other mutation.
type testBinary struct {
	path           string
	mutationNumber int
}

// Compile compiles the tests of the package in the working directory, with mutations applied to the module at root,
// and writes its files to dir. Mutations of function bodies share one binary; each other mutation gets its own.
func Compile(root, dir string, mutations []Mutation) (*TestBinaries, error) {
	t := &TestBinaries{map[string]testBinary{}}
	shared, all := mutatedSources{}, filepath.Join(dir, "all")
	for i, b := range mutations {
		files, err := b.PatchedFiles(root)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", b.Name, err)
		}
		if added, err := shared.addMutation(root, files, b.Name, i+1); err != nil {
			return nil, err
		} else if added {
			t.byMutation[b.Name] = testBinary{all, i + 1}
			continue
		}
		separateBinary := filepath.Join(dir, strconv.Itoa(i+1))
		if err := compileTestBinary(root, separateBinary, files); err != nil {
			return nil, fmt.Errorf("%s: %w", b.Name, err)
		}
		t.byMutation[b.Name] = testBinary{separateBinary, 0}
	}
	return t, compileTestBinary(root, all, shared.files())
}

// compileTestBinary compiles the tests to bin, overlaying files, whose paths are relative to root.
func compileTestBinary(root, bin string, files map[string]string) error {
	replace := map[string]string{}
	for file, text := range files {
		to := bin + "_" + strings.ReplaceAll(file, "/", "_")
		if err := os.WriteFile(to, []byte(text), 0o644); err != nil {
			return err
		}
		from, err := filepath.Abs(filepath.Join(root, file))
		if err != nil {
			return err
		}
		replace[from] = to
	}
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	overlay := bin + ".json"
	if err := os.WriteFile(overlay, encoded, 0o644); err != nil {
		return err
	}
	if out, err := exec.Command("go", "test", "-c", "-overlay", overlay, "-o", bin, ".").CombinedOutput(); err != nil {
		return fmt.Errorf("a mutation does not compile: %w\n%s", err, out)
	}
	return nil
}

// Run runs the tests with one mutation enabled. Memory is limited, because a mutation may cause unbounded growth;
// [DescribeAbnormalExit] detects that case.
func (t *TestBinaries) Run(mutation string, args ...string) (out []byte, err error) {
	b, ok := t.byMutation[mutation]
	if !ok {
		return nil, fmt.Errorf("unknown mutation %q", mutation)
	}
	const memoryLimit = 4 << 20 // KiB of address space, part of which the Go runtime reserves
	limited := fmt.Sprintf(`ulimit -v %d; exec "$0" "$@"`, memoryLimit)
	cmd := exec.Command("sh", append([]string{"-c", limited, b.path}, args...)...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d", mutationEnv, b.mutationNumber))
	return cmd.CombinedOutput()
}

// CrashIfMutationHangs calls f. If a mutation is enabled and f does not return within a minute, it crashes the process.
// A hang counts as a detection, so f must be short; see also [CrashIfMutationStalls].
func CrashIfMutationHangs(f func()) {
	CrashIfMutationStalls(func(func()) { f() })
}

// CrashIfMutationStalls is like [CrashIfMutationHangs], for a function that runs many cases and may take longer than a
// minute without any mutation. Each call of reportProgress, from any goroutine, gives f another minute.
func CrashIfMutationStalls(f func(reportProgress func())) {
	if os.Getenv(mutationEnv) == "" {
		f(func() {})
		return
	}
	timer := time.AfterFunc(time.Minute, func() { panic(timeoutMessage) })
	defer timer.Stop()
	f(func() { timer.Reset(time.Minute) })
}

const timeoutMessage = "a call did not return within a minute"

// DescribeAbnormalExit inspects the test output and describes a failure by memory exhaustion or timeout. It returns "" for any
// other outcome.
func DescribeAbnormalExit(out []byte) string {
	switch {
	case bytes.Contains(out, []byte("out of memory")), bytes.Contains(out, []byte("cannot allocate memory")):
		return "it exhausted its memory limit"
	case bytes.Contains(out, []byte("panic: "+timeoutMessage)):
		return timeoutMessage
	}
	return ""
}

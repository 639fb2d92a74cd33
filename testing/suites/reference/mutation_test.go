package reference_test

import (
	"flag"
	"regexp"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testutil/mutant"
)

var mutate = flag.Bool("mutate", false, "apply each listed mutation to the engine, and check that the comparison detects it")

// root is the path of the module root, relative to this directory.
const root = "../../.."

// A mutation is a bug that is injected by changing source files.
type mutation struct {
	name    string
	changes []change
}

// A change replaces text that occurs exactly once in a file.
type change struct{ file, old, new string }

func (m mutation) bug() mutant.Mutation {
	b := mutant.Mutation{Name: m.name}
	for _, c := range m.changes {
		b.Changes = append(b.Changes, mutant.Change{File: c.file, Old: c.old, New: c.new})
	}
	return b
}

// TestMutationsAreUpToDate checks that the source still contains the text that each mutation replaces.
func TestMutationsAreUpToDate(t *testing.T) {
	names := map[string]bool{}
	for _, m := range slices.Concat(mutations, blockMutations, partMutations, totalMutations) {
		t.Run(m.name, func(t *testing.T) {
			if _, err := m.bug().PatchedFiles(root); err != nil {
				t.Fatal(err)
			}
		})
		if names[m.name] {
			t.Errorf("there are two mutations called %q", m.name)
		}
		names[m.name] = true
	}
}

// TestMutationsAreDetected compiles all mutations into one test binary, and checks that the comparison with the
// reference fails for each. It takes minutes, and runs only with -mutate.
func TestMutationsAreDetected(t *testing.T) {
	if !*mutate {
		t.Skip("enable with: go test ./testing/suites/reference -mutate (takes minutes: it runs the comparison once for each mutation)")
	}
	var bugs []mutant.Mutation
	for _, m := range slices.Concat(mutations, blockMutations, partMutations, totalMutations) {
		bugs = append(bugs, m.bug())
	}
	tests, err := mutant.Compile(root, t.TempDir(), bugs)
	if err != nil {
		t.Fatal(err)
	}
	checkMutationsDetected(t, tests, "TestEngineAgreesWithReference", mutations)
	checkMutationsDetected(t, tests, "TestRetractionsEndAsBatch", partMutations)
	checkMutationsDetected(t, tests, "TestTotalsAgreeWithReference", totalMutations)
	checkMutationsDetected(t, tests, "TestBlocksAgreeWithReference", blockMutations)
}

func checkMutationsDetected(t *testing.T, tests *mutant.TestBinaries, by string, mutations []mutation) {
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			out, err := tests.Run(m.name, "-test.run=^"+by+"$", "-test.timeout=30m", "-cases=100000", "-rapid.seed=1", "-rapid.shrinktime=0s")
			if how := mutant.DescribeAbnormalExit(out); how != "" {
				t.Log("detected: " + how)
				return
			}
			found := rapidFailurePattern.FindStringSubmatch(string(out))
			if err == nil || found == nil {
				t.Fatalf("the comparison did not detect the mutation: %v\n%s", err, tail(string(out)))
			}
			t.Logf("detected after %s cases", found[1])
		})
	}
}

// rapidFailurePattern matches the message of a failed comparison.
var rapidFailurePattern = regexp.MustCompile(`\[rapid\] (?:failed|panic) after (\d+) tests`)

// tail returns the end of a long text.
func tail(s string) string {
	const most = 2000
	return s[max(0, len(s)-most):]
}

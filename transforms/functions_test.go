package transforms_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/internal/testutil/thorough"
)

// TestFunctions counts the functions that Go instantiates for each transform's types, and compares the counts with the
// limits in testdata/functions.txt. These counts determine the build time and build memory of a program with many
// transforms. The limits leave just enough slack for differences between Go versions.
//
//	functions VERB... [less=SOURCE] most=N  counts those of VERB, without those of
//	                                        SOURCE, which makes only its inputs
func TestFunctions(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "builds a program")
	t.Parallel()
	if testing.Short() {
		t.Skip("builds a program; go test without -short does")
	}
	counts := functionsByTransform(t)
	datadriven.RunTest(t, "testdata/functions.txt", func(t *testing.T, d *datadriven.TestData) string {
		var verb, less string
		var most int
		d.ScanArgs(t, "verb", &verb)
		d.ScanArgs(t, "most", &most)
		n := counts[verb]
		if d.MaybeScanArgs(t, "less", &less) {
			n -= counts[less]
		}
		t.Logf("%s: %d functions, limit %d", verb, n, most)
		switch {
		case counts[verb] == 0:
			t.Errorf("%s: no functions; is the transform in testdata/functions/main.go?", verb)
		case n > most:
			t.Errorf("%s: %d functions, which is more than %d; move code that does not handle elements out of generic functions", verb, n, most)
		case n < most*9/10:
			t.Errorf("%s: %d functions, which is far fewer than %d; lower the limit in testdata/functions.txt", verb, n, most)
		}
		return "ok\n" // -rewrite must not change the limits
	})
}

// functionsByTransform compiles testdata/functions and counts, for each transform, the functions whose symbol names contain
// a field of that transform's types.
func functionsByTransform(t *testing.T) map[string]int {
	// The archive contains all compiled code, including functions that the linker drops. Debug information is disabled
	// because it slows the build and does not affect the counts.
	archive := strings.TrimSpace(goTool(t, "list", "-export", "-f={{.Export}}", "-gcflags=-dwarf=false", "./testdata/functions"))
	field := regexp.MustCompile(`\b(\w+)(?:K|V|L|R|S|T|O|Key|Value|Left|Right|Side|To|Out)\b`)
	counts := map[string]int{}
	for line := range strings.Lines(goTool(t, "tool", "nm", archive)) {
		parts := strings.SplitN(strings.TrimSpace(line), " ", 3)
		if len(parts) < 3 || !strings.EqualFold(parts[1], "t") {
			continue
		}
		verbs := map[string]bool{}
		for _, m := range field.FindAllStringSubmatch(parts[2], -1) {
			verbs[m[1]] = true
		}
		for verb := range verbs {
			counts[verb]++
		}
	}
	return counts
}

func goTool(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command("go", args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}

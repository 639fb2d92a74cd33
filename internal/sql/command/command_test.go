package command

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/runners"
)

func TestAllOptionsHaveAVariable(t *testing.T) {
	for field, v := range reflect.ValueOf(cli.NewOptions()).Fields() {
		if v.IsNil() {
			t.Errorf("newOptions does not set %s", field.Name)
		}
	}
}

func TestFlagsMayFollowTheScript(t *testing.T) {
	for _, c := range []struct {
		args, want  string // separated by |
		otherRunner bool
	}{
		{"SELECT 1|-format|csv|--full", "-format|csv|--full|--|SELECT 1", false},
		{"-full|SELECT 1|-runner=direct", "-full|-runner=direct|--|SELECT 1", false},
		{"-- a=b\nSELECT 1|-full", "-full|--|-- a=b\nSELECT 1", false},
		{"-f|-|-runner|kafka", "-f|-|-runner|kafka", true},
		{"-drain|SELECT 1|-app|my app", "-drain|-app|my app|--|SELECT 1", true},
		{"SELECT 1|-format", "-format", false},
	} {
		line := scanArguments(strings.Split(c.args, "|"))
		if got := line.arguments(); !slices.Equal(got, strings.Split(c.want, "|")) || line.needsOtherRunner != c.otherRunner {
			t.Errorf("%q: got %q, %v", c.args, got, line.needsOtherRunner)
		}
	}
}

func run(args ...string) (output string, code int) {
	var out strings.Builder
	code = Command{Name: "millrace sql"}.Run(args, &out, &out)
	return out.String(), code
}

func TestPipedHelpHasExamplesAndAllFlags(t *testing.T) {
	out, code := run("SELECT 1", "--help")
	if code != 0 || !strings.HasPrefix(out, "Examples:") || !strings.Contains(out, "\n  -checkpoint-every") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	for flag, want := range map[string]string{"--version": "millrace (devel) go1", "-help-all": "-checkpoint-every"} {
		if out, code := run(flag); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d:\n%s", flag, code, out)
		}
	}
}

func TestAPipedScriptRuns(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer func(stdin *os.File) { os.Stdin = stdin }(os.Stdin)
	os.Stdin = r
	w.WriteString("CREATE VIEW v AS SELECT 1 AS n;\nSELECT * FROM v;\n")
	w.Close()
	if out, code := run("-format=json"); code != 0 || out != "{\"n\":1}\n" {
		t.Errorf("exit code %d:\n%s", code, out)
	}
}

func TestProgressText(t *testing.T) {
	reading := &runners.Report{Sources: []runners.SourceReport{{Done: 10, Total: 100, Elements: 7}, {Done: 40, Total: 100}}}
	for want, r := range map[string]*runners.Report{
		"[#####               ] 25%, 1.2s, 7 rows read": reading,
		"[      <=>           ] 1.2s":                   nil,
	} {
		if got := progressText(r, 1200*time.Millisecond); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

package millrace

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"flag"
	"io"
	"log/slog"
	"math/big"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// flagsOfMain returns the flag names that -h lists.
func flagsOfMain(t *testing.T) (names []string) {
	t.Helper()
	for line := range strings.Lines(main_(t, sums, nil, "-h").stderr) {
		if name, ok := strings.CutPrefix(line, "  -"); ok {
			names = append(names, strings.Fields(name)[0])
		}
	}
	if len(names) < 10 {
		t.Fatalf("-h lists only %q", names)
	}
	return names
}

func noSignals() (<-chan os.Signal, func()) { return nil, func() {} }

func TestProgramFlagsTakePrecedence(t *testing.T) {
	for _, name := range flagsOfMain(t) {
		var stderr bytes.Buffer
		fs := flag.NewFlagSet("prog", flag.ContinueOnError)
		own := fs.String(name, "", "")
		code := Program{Build: sums, Flags: fs}.run([]string{"-" + name + "=mine"}, noSignals, &stderr, &stderr)
		if name == "plan-diff" {
			if code != ExitUsage || !strings.Contains(stderr.String(), "which Millrace reserves") {
				t.Errorf("-%s: exit code %d, stderr:\n%s", name, code, stderr.String())
			}
		} else if code != ExitOK || *own != "mine" {
			t.Errorf("-%s: exit code %d, value %q, stderr:\n%s", name, code, *own, stderr.String())
		}
	}
}

func TestShadowedFlagIsAvailableWithPrefix(t *testing.T) {
	var stderr bytes.Buffer
	fs := flag.NewFlagSet("prog", flag.ContinueOnError)
	own, dir := fs.String("state-dir", "", ""), t.TempDir()
	code := Program{Build: sums, Flags: fs}.run([]string{"-state-dir", "mine", "-millrace-state-dir", dir}, noSignals, &stderr, &stderr)
	if files, _ := os.ReadDir(dir); code != ExitOK || *own != "mine" || len(files) == 0 {
		t.Errorf("exit code %d, value %q, %d files in the state directory, stderr:\n%s", code, *own, len(files), stderr.String())
	}
}

// A flag defined in the Build function is defined after parsing, so it cannot be set. A conflict with one of Main's
// flags is also detected only at that point.
func TestFlagDefinedInBuildIsRejected(t *testing.T) {
	for _, name := range []string{"state-dir", "checkpoint-every", "explain", "status"} {
		var stderr bytes.Buffer
		fs := flag.NewFlagSet("prog", flag.ContinueOnError)
		fs.SetOutput(&bytes.Buffer{})
		code := Program{Flags: fs, Build: func(*model.Pipeline) error {
			fs.String(name, "", "")
			return nil
		}}.run(nil, nil, &stderr, &stderr)
		for _, want := range []string{"the program defines the flag -" + name + " too late", "before Main is called"} {
			if code != ExitUsage || !strings.Contains(stderr.String(), want) {
				t.Errorf("-%s: exit code %d, stderr should have %q:\n%s", name, code, want, stderr.String())
			}
		}
	}
}

func TestOtherPanicsInBuildPropagate(t *testing.T) {
	defer func() {
		if v := recover(); v != "no such luck" {
			t.Errorf("the panic is %v", v)
		}
	}()
	main_(t, func(*model.Pipeline) error { panic("no such luck") }, nil)
}

// A value that would change if converted to a number stays a string, because it may be a name.
func TestPortableRunnerOptionsKeepTheirText(t *testing.T) {
	for text, want := range map[string]any{"4": 4.0, "-0.5": -0.5, "2.10": "2.10", "007": "007", "true": true, "NaN": "NaN", "a=b": "a=b"} {
		var o Options
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		o.AddFlags(fs)
		if err := fs.Parse([]string{"-engine-option", "x=" + text}); err != nil {
			t.Fatal(err)
		}
		if got := o.Engine.Options["x"]; got != want {
			t.Errorf("%s: got %#v, want %#v", text, got, want)
		}
	}
}

// Element data in an error message must not be able to forge log lines.
func TestAnErrorDoesNotForgeLines(t *testing.T) {
	const forged = "level=ERROR msg=forged"
	failing := func(p *model.Pipeline) error {
		transforms.TryMap(transforms.Create(p, "tea\n"+forged), func(context.Context, string) (string, error) { return "", errors.New("no tea") })
		return nil
	}
	got := main_(t, failing, nil, "-log-json")
	if got.code != ExitFailed || !strings.Contains(got.stderr, "no tea") {
		t.Errorf("exit code %d:\n%s", got.code, got.stderr)
	}
	for line := range strings.Lines(got.stderr) {
		if !json.Valid([]byte(line)) {
			t.Errorf("this line is not valid JSON: %s", line)
		}
	}
	got = main_(t, failing, nil)
	if !strings.Contains(got.stderr, `element: tea\n`+forged) || strings.Contains(got.stderr, "\n"+forged) {
		t.Errorf("unexpected stderr:\n%s", got.stderr)
	}
}

func TestStateMemoryIsANumberOfBytes(t *testing.T) {
	for s, want := range map[string]int64{
		"4096": 4096, "16KB": 16 << 10, "256MB": 256 << 20, "2GB": 2 << 30, "1TB": 1 << 40,
		"1kB": 1 << 10, "8mb": 8 << 20, "8MiB": 8 << 20, "8Mi": 8 << 20, "8m": 8 << 20, "1.5GB": 3 << 29, "12 MB": 12 << 20, "+010": 10,
		"": 0, "MB": 0, "0": 0, "0.1": 0, "-1GB": 0, "1,5GB": 0, "8i": 0, "lots": 0, "9999999999999GB": 0,
	} {
		var o Options
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		fs.SetOutput(io.Discard)
		o.AddFlags(fs)
		if err := fs.Parse([]string{"-state-memory", s}); (err == nil) != (want > 0) || o.StateMemory != want {
			t.Errorf("%q is %d bytes, %v; want %d", s, o.StateMemory, err, want)
		}
	}
}

func TestImplausibleStateMemoryIsLogged(t *testing.T) {
	for want, o := range map[string]Options{
		"is its unit missing?": {StateMemory: 256, StateDir: t.TempDir()},
		"":                     {StateMemory: 1 << 20, StateDir: t.TempDir()},
	} {
		var log strings.Builder
		o.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		var p model.Pipeline
		transforms.Create(&p, 1)
		if _, err := Run(t.Context(), &p, o); err != nil || !strings.Contains(log.String(), want) || want == "" && log.Len() > 0 {
			t.Errorf("with %d bytes, the log has %q", o.StateMemory, &log)
		}
	}
}

func TestAFlagThatNeedsAStateDirectoryIsRefusedWithoutOne(t *testing.T) {
	for _, arg := range []string{
		"-state-memory=16MB", "-checkpoint-every=1s", "-checkpoint-pause=1s", "-checkpoint-timeout=1m", "-checkpoint-failures=1",
		"-checkpoint-retain=3", "-allow-dropped-state", "-allow-changed-io", "-quarantine-dir=" + t.TempDir(),
	} {
		name, _, _ := strings.Cut(arg, "=")
		want := name + " needs -state-dir"
		if got := main_(t, sums, nil, arg); got.code != ExitUsage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: exit code %d, stderr:\n%s", arg, got.code, got.stderr)
		}
		if got := main_(t, sums, nil, arg, "-state-dir", t.TempDir()); got.code != ExitOK {
			t.Errorf("%s with -state-dir: exit code %d, stderr:\n%s", arg, got.code, got.stderr)
		}
	}
	if help := main_(t, sums, nil, "-h").stderr; !regexp.MustCompile(`-state-memory bytes\n.*needs -state-dir`).MatchString(help) {
		t.Errorf("unexpected -h output:\n%s", help)
	}
}

func TestAStateMemoryWithoutItsUnitIsLogged(t *testing.T) {
	got := main_(t, sums, nil, "-state-memory", "16", "-state-dir", t.TempDir())
	if want := `is its unit missing?" bytes=16 "to do"="give it a unit`; got.code != ExitOK || strings.Count(got.stderr, want) != 1 {
		t.Errorf("exit code %d, stderr:\n%s", got.code, got.stderr)
	}
}

func TestEachEntryPointRefusesAFlagWithoutEffect(t *testing.T) {
	for _, server := range []string{"-metrics", "-status"} {
		if got := main_(t, sums, nil, "-state-memory=16MB", server, "localhost:0"); got.code != ExitUsage || !strings.Contains(got.stderr, "needs -state-dir") {
			t.Errorf("%s: exit code %d, stderr:\n%s", server, got.code, got.stderr)
		}
	}
}

// defaultsForOtherRuns are options that a job on the direct runner without a state directory does not use.
func defaultsForOtherRuns() Options {
	o := Options{CheckpointEvery: time.Second, StateMemory: 1 << 30, CommitBeforeUpload: true}
	o.Engine.Endpoint = "localhost:1"
	o.Engine.KeyGroups = 8
	o.Kafka.App = "orders"
	return o
}

func TestProgramDefaultsForOtherRunsAreAccepted(t *testing.T) {
	var stderr bytes.Buffer
	p := Program{Build: sums, Flags: flag.NewFlagSet("prog", flag.ContinueOnError), Options: defaultsForOtherRuns()}
	if code := p.Run(nil, &stderr, &stderr); code != ExitOK || strings.Contains(stderr.String(), "WARN") {
		t.Errorf("exit code %d, stderr:\n%s", code, &stderr)
	}
}

func TestAFlagOfAnotherRunnerIsRefused(t *testing.T) {
	for args, want := range map[string]string{
		"-flink=localhost:1 -endpoint=localhost:1": "-endpoint requires -runner=distributed or -runner=flink",
		"-work":                "-work requires -runner=distributed",
		"-jar=job.jar":         "-jar requires -runner=distributed",
		"-key-groups=4":        "-key-groups requires -runner=kafka or -runner=distributed",
		"-session-timeout=1s":  "-session-timeout requires -runner=kafka",
		"-drain":               "use the millrace command",
		"-commit-after-upload": "needs -checkpoint-storage",
		"-runner=kafka -brokers=localhost:1 -app=a -workers=process:a": "but the runner is kafka",
		"-runner=flink -transaction-every=1s":                          "-transaction-every requires -runner=kafka",
		"-runner=flink -commit-after-upload":                           "-commit-after-upload requires -runner=direct",
		"-runner=flink -commit-after-upload=false":                     "does not support -commit-after-upload",
	} {
		if got := main_(t, sums, nil, strings.Fields(args)...); got.code != ExitUsage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", args, got, want)
		}
	}
}

func TestPlanDiffTakesTheFlagsOfAnUpgradeWithoutAStateDirectory(t *testing.T) {
	dir := t.TempDir()
	main_(t, sums, nil, "-state-dir", dir)
	if got := main_(t, sums, nil, "-plan-diff", "-restore", dir, "-allow-dropped-state"); got.code != ExitOK {
		t.Errorf("got %+v", got)
	}
}

func TestRunChecksTheFlagsOfAddFlags(t *testing.T) {
	for args, want := range map[string]string{
		"":                      "",
		"-app=mine":             "",
		"-millrace-app=orders":  "-app requires -runner=kafka",
		"-endpoint=localhost:1": "-endpoint requires -runner=distributed",
		"-checkpoint-every=2s":  "-checkpoint-every needs -state-dir",
	} {
		o := defaultsForOtherRuns()
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		fs.String("app", "", "the program's own flag")
		o.AddFlags(fs)
		if err := fs.Parse(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}

		var p model.Pipeline
		transforms.Create(&p, 1)
		_, err := Run(t.Context(), &p, o)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

// selfSignedCertFile returns the path of a file that contains a self-signed certificate and its key.
func selfSignedCertFile(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"localhost"}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	encodedKey, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: encodedKey})...)
	return written(t, string(text))
}

func written(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFlagsSecurePortableRunnerConnections(t *testing.T) {
	own, token, empty := selfSignedCertFile(t), written(t, "s3cret\n"), written(t, "\n")
	for _, tt := range []struct {
		args []string
		err  string // "" if no error is expected
	}{
		{[]string{"-tls-ca", own, "-tls-cert", own, "-token-file", token}, ""},
		{[]string{"-tls-ca", "system", "-token-file", token}, ""},
		{[]string{"-tls-ca", token}, "has no certificate"},
		{[]string{"-tls-cert", token}, "failed to find any PEM data"},
		{[]string{"-token-file", empty}, "the file is empty"},
		{[]string{"-token-file", empty + "0"}, "no such file"},
	} {
		var o Options
		fs := flag.NewFlagSet("", flag.ContinueOnError)
		fs.SetOutput(io.Discard)
		o.AddFlags(fs)
		err := fs.Parse(tt.args)
		if tt.err != "" {
			if err == nil || !strings.Contains(err.Error(), tt.err) {
				t.Errorf("%q: got %v, want %q", tt.args, err, tt.err)
			}
			continue
		}
		if s := o.Engine.Security; err != nil || s.TLS == nil || s.Token != "s3cret" || s.Check() != nil {
			t.Errorf("%q: got %+v, %v", tt.args, s, err)
		}
	}
}

// flagsInHelpOutput returns the flags that -h lists with a description, and the flags that it lists by name only.
func flagsInHelpOutput(t *testing.T, args ...string) (described, named []string) {
	for _, m := range regexp.MustCompile(`(?m)^  -([a-z-]+).*\n(    \t)?`).FindAllStringSubmatch(main_(t, sums, nil, args...).stderr, -1) {
		if m[2] != "" {
			described = append(described, m[1])
		} else {
			named = append(named, m[1])
		}
	}
	return described, named
}

func TestHelpDescribesTheFlagsOfTheSelectedRunner(t *testing.T) {
	shown, named := flagsInHelpOutput(t, "-h")
	Program{}.cliProgram(nil).DefineFlags().VisitAll(func(f *flag.Flag) {
		if slices.Contains(shown, f.Name) == slices.Contains(named, f.Name) {
			t.Errorf("-h must either describe or name -%s", f.Name)
		}
	})
	if !slices.Contains(shown, "quarantine-after") || slices.Contains(shown, "brokers") {
		t.Errorf("-h describes %v", shown)
	}
	if shown, _ := flagsInHelpOutput(t, "-h", "-runner", "kafka"); !slices.Contains(shown, "brokers") || slices.Contains(shown, "endpoint") {
		t.Errorf("-h -runner kafka describes %v", shown)
	}
}

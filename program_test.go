package millrace

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// programResult holds a program's captured output and exit code.
type programResult struct {
	code           int
	stdout, stderr string
}

func main_(t *testing.T, build func(*model.Pipeline) error, signals <-chan os.Signal, args ...string) programResult {
	t.Helper()
	var stdout, stderr bytes.Buffer
	fs := flag.NewFlagSet("prog", flag.ContinueOnError)
	fs.SetOutput(&stderr)
	notify := func() (<-chan os.Signal, func()) { return signals, func() {} }
	code := Program{Build: build, Flags: fs}.run(args, notify, &stdout, &stderr)
	return programResult{code, stdout.String(), stderr.String()}
}

func sums(p *model.Pipeline) error {
	transforms.CombineGlobally(transforms.Create(p, 1, 2, 3), transforms.Sum[int])
	return nil
}

func TestExitCodes(t *testing.T) {
	mistaken := func(p *model.Pipeline) error {
		c := transforms.Create(p, 1)
		transforms.Window(c, model.WindowingStrategy{Windows: windowing.Fixed{}})
		transforms.Map(c, (func(int) int)(nil))
		return nil
	}
	failing := func(p *model.Pipeline) error {
		transforms.TryMap(transforms.Create(p, 1), func(context.Context, int) (int, error) { return 0, errors.New("no such luck") })
		return nil
	}
	for _, tc := range []struct {
		name  string
		build func(*model.Pipeline) error
		args  []string
		code  int
		says  string // expected on stderr
	}{
		{"a successful job", sums, []string{"-progress=0"}, ExitOK, ""},
		{"a user function's error", failing, nil, ExitFailed, "TryMap: no such luck"},
		{"all construction errors are reported", mistaken, nil, ExitUsage, "2 construction errors"},
		{"-explain reports construction errors", mistaken, []string{"-explain"}, ExitUsage, "function is nil"},
		{"a build error", func(*model.Pipeline) error { return errors.New("need -input") }, nil, ExitUsage, "need -input"},
		{"parallelism of zero", sums, []string{"-parallelism=0"}, ExitUsage, "at least 1"},
		{"non-numeric parallelism", sums, []string{"-parallelism=2x"}, ExitUsage, "at least 1"},
		{"source batch size of zero", sums, []string{"-source-batch=0"}, ExitUsage, "at least 1"},
		{"an unknown runner", sums, []string{"-runner=storm"}, ExitUsage, "direct, distributed, flink, kafka"},
		{"an unknown restart strategy", sums, []string{"-restart=often"}, ExitUsage, "allowed: none, fixed, exponential, rate"},
		{"restarts without a state directory", sums, []string{"-restart=fixed,attempts=3,delay=10s"}, ExitUsage, "-restart needs -state-dir"},
		{"no restarts, without a state directory", sums, []string{"-restart=none"}, ExitOK, ""},
		{"checkpoint timeout of zero", sums, []string{"-checkpoint-timeout=0s"}, ExitUsage, "at least 1ms"},
		{"negative checkpoint failure limit", sums, []string{"-checkpoint-failures=-1"}, ExitUsage, "at least 0"},
		{"no checkpoints kept", sums, []string{"-checkpoint-retain=0"}, ExitUsage, "at least 1"},
		{"flags unsupported by the distributed runner", sums, []string{"-runner=distributed", "-endpoint=localhost:1", "-source-batch=1", "-restart=none"}, ExitUsage, "does not support -restart or -source-batch"},
		{"a flag after a positional argument", sums, []string{"-allow-changed-io", "true", "-state-dir=s"}, ExitUsage, `the flag -state-dir=s comes after "true"`},
		{"positional arguments after --", sums, []string{"--", "-state-dir", "s"}, ExitOK, ""},
		{"an unknown flag", sums, []string{"-paralelism=2"}, ExitUsage, "not defined"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := main_(t, tc.build, nil, tc.args...)
			if got.code != tc.code || !strings.Contains(got.stderr, tc.says) {
				t.Errorf("exit code %d, want %d; stderr should contain %q:\n%s", got.code, tc.code, tc.says, got.stderr)
			}
		})
	}
}

// A program's defaults may include direct runner options. Users cannot unset them, so they must not prevent the use of
// a portable runner.
func TestDirectRunnerDefaultsDoNotBlockAPortableRunner(t *testing.T) {
	var stderr strings.Builder
	p := Program{Build: sums, Flags: flag.NewFlagSet("prog", flag.ContinueOnError), Options: Options{SourceBatch: 64, StateDir: "state"}}
	code := p.Run([]string{"-runner=distributed", "-endpoint=localhost:1"}, io.Discard, &stderr)
	if code != ExitFailed || !strings.Contains(stderr.String(), "the job service at localhost:1") {
		t.Errorf("exit code %d, want a failure to connect to the job service:\n%s", code, &stderr)
	}
}

func TestCheckpointFlags(t *testing.T) {
	var o Options
	fs := flag.NewFlagSet("prog", flag.ContinueOnError)
	o.AddFlags(fs)
	args := strings.Fields(`-state-dir=s -checkpoint-every=2s -checkpoint-pause=1s -checkpoint-timeout=3m -checkpoint-failures=4
		-checkpoint-retain=5 -restart=fixed,attempts=6,delay=7s -source-batch=8`)
	if err := fs.Parse(args); err != nil {
		t.Fatal(err)
	}
	want := Options{
		Runner: "direct", StateDir: "s", CheckpointEvery: 2 * time.Second, CheckpointPause: time.Second, CheckpointTimeout: 3 * time.Minute,
		CheckpointFailures: 4, CheckpointRetain: 5, Restart: restart.FixedDelay{Attempts: 6, Delay: 7 * time.Second},
		SourceBatch: 8, commandLine: o.commandLine,
	}
	if !reflect.DeepEqual(o, want) {
		t.Errorf("the flags set %+v, want %+v", o, want)
	}
	for _, c := range []struct{ set, want restart.Strategy }{{nil, restart.Default()}, {restart.None{}, restart.None{}}} {
		if got := (&Options{StateDir: "s", Restart: c.set}).commonOptions().Runner().Restart; got != c.want {
			t.Errorf("with a state directory, %v becomes %v", c.set, got)
		}
	}
	if got := (&Options{}).commonOptions().Runner().Restart; got != nil {
		t.Errorf("without a state directory, the strategy is %v", got)
	}
}

func TestExplainPrintsThePlan(t *testing.T) {
	got := main_(t, sums, nil, "-explain")
	if got.code != ExitOK || !strings.Contains(got.stdout, "CombineGlobally") || !strings.HasPrefix(got.stdout, "stage 0") {
		t.Errorf("exit code %d, stdout:\n%s%s", got.code, got.stdout, got.stderr)
	}
}

// endlessTickSource is a source that never ends. It calls its first function on the initial read.
type endlessTickSource struct {
	bounded bool
	first   func()
}

func (s endlessTickSource) Bounded() bool { return s.bounded }
func (endlessTickSource) Splits(context.Context, int) ([]source.Split, error) {
	return []source.Split{{ID: "only"}}, nil
}
func (s endlessTickSource) Open(context.Context, source.Split) (source.Reader[int], error) {
	return &tickReader{first: s.first}, nil
}

type tickReader struct {
	n     int
	first func()
}

func (r *tickReader) Read(_ context.Context, _ int, emit func(*int, model.Timestamp)) (source.Status, error) {
	if r.n++; r.n == 1 {
		r.first()
	}
	emit(&r.n, model.Timestamp(r.n))
	return source.Status{}, nil
}
func (r *tickReader) Position() source.Split     { return source.Split{ID: "only"} }
func (r *tickReader) Watermark() model.Timestamp { return model.Timestamp(r.n) }
func (r *tickReader) Progress() source.Progress  { return source.Progress{} }
func (r *tickReader) Close() error               { return nil }

func TestSignals(t *testing.T) {
	for _, tc := range []struct {
		name    string
		bounded bool
		code    int
	}{
		{"unbounded job exits with success", false, ExitOK},
		{"bounded job exits with the signal's code", true, 128 + int(syscall.SIGTERM)},
	} {
		t.Run(tc.name, func(t *testing.T) {
			signals := make(chan os.Signal, 1)
			got := main_(t, func(p *model.Pipeline) error {
				transforms.Read(p, source.Source[int](endlessTickSource{tc.bounded, func() { signals <- syscall.SIGTERM }}))
				return nil
			}, signals)
			if got.code != tc.code || !strings.Contains(got.stderr, "stopping gracefully") {
				t.Errorf("exit code %d, want %d:\n%s", got.code, tc.code, got.stderr)
			}
		})
	}
}

// sendDuplicateSignals sends pairs of duplicate signals, as the timeout command does, and sleeps for a second after each pair. It is
// meant for the fake clock of a synctest bubble.
func sendDuplicateSignals(signals chan<- os.Signal, times int) {
	for range times {
		signals <- os.Interrupt
		signals <- os.Interrupt
		time.Sleep(time.Second)
	}
}

func TestSecondSignalEndsImmediately(t *testing.T) { synctest.Test(t, secondSignal) }

func secondSignal(t *testing.T) {
	signals := make(chan os.Signal, 2)
	begun := time.Now()
	got := main_(t, func(p *model.Pipeline) error {
		ticks := transforms.Read(p, source.Source[int](endlessTickSource{false, func() {
			go sendDuplicateSignals(signals, 2)
		}}))
		transforms.TryMap(ticks, func(ctx context.Context, n int) (int, error) {
			<-ctx.Done() // user code hangs until it is cancelled
			return 0, ctx.Err()
		})
		return nil
	}, signals)
	if got.code != 128+int(syscall.SIGINT) || !strings.Contains(got.stderr, "second signal") {
		t.Errorf("exit code %d:\n%s", got.code, got.stderr)
	}
	if after := time.Since(begun); after < time.Second {
		t.Errorf("it ended after %v, by the first signal", after)
	}
	time.Sleep(time.Second) // wait for sendDuplicateSignals to return
}

// A program may hang while building its pipeline, or in user code that ignores its context. Ctrl-C must still terminate
// it.
func TestUnhandledSignalsEndTheProcess(t *testing.T) { synctest.Test(t, hangingCode) }

func hangingCode(t *testing.T) {
	signals := make(chan os.Signal, 2)
	var listening, restored bool
	begun := time.Now()
	second := make(chan struct{})
	notify := func() (<-chan os.Signal, func()) {
		listening = true
		return signals, func() {
			if !restored {
				restored = true
				if after := time.Since(begun); after <= time.Second {
					t.Errorf("after %v, the duplicate of the second signal would end the process", after)
				}
				close(second)
			}
		}
	}
	build := func(p *model.Pipeline) error {
		if listening {
			t.Error("signals are intercepted while the pipeline is built")
		}
		ticks := transforms.Read(p, source.Source[int](endlessTickSource{false, func() {
			go sendDuplicateSignals(signals, 2)
		}}))
		transforms.Map(ticks, func(n int) int {
			<-second // ignores the context
			return n
		})
		return nil
	}
	fs := flag.NewFlagSet("prog", flag.ContinueOnError)
	var stderr bytes.Buffer
	if code := (Program{Build: build, Flags: fs}).run(nil, notify, &stderr, &stderr); code != 128+int(syscall.SIGINT) {
		t.Errorf("exit code %d:\n%s", code, stderr.String())
	}
	time.Sleep(time.Second) // wait for sendDuplicateSignals to return
}

func TestMainWithoutBuild(t *testing.T) {
	if got := main_(t, nil, nil); got.code != ExitUsage || !strings.Contains(got.stderr, "is nil") {
		t.Errorf("exit code %d:\n%s", got.code, got.stderr)
	}
}

// Prometheus can scrape a running program.
func TestAProgramServesMetrics(t *testing.T) {
	signals := make(chan os.Signal, 1)
	build := func(p *model.Pipeline) error {
		transforms.Read(p, source.Source[int](endlessTickSource{false, func() {}}), model.Name("ticks"))
		return nil
	}
	stderr, log := io.Pipe()
	code := make(chan int, 1)
	go func() {
		fs := flag.NewFlagSet("prog", flag.ContinueOnError)
		notify := func() (<-chan os.Signal, func()) { return signals, func() {} }
		code <- Program{Build: build, Flags: fs}.run([]string{"-metrics", "127.0.0.1:0"}, notify, io.Discard, log)
		log.Close()
	}()
	var url string
	served := regexp.MustCompile(`http://[0-9.:]+/metrics`)
	lines := bufio.NewScanner(stderr)
	for url == "" && lines.Scan() {
		url = served.FindString(lines.Text())
	}
	resp, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(body), `millrace_run_state{state="`) {
		t.Errorf("%v\n%s", err, body)
	}
	signals <- os.Interrupt
	if _, err := io.Copy(io.Discard, stderr); err != nil {
		t.Error(err)
	}
	if c := <-code; c != ExitOK {
		t.Errorf("exit code %d", c)
	}
}

func TestMetricsNeedAnAddress(t *testing.T) {
	for address, say := range map[string]string{"nowhere": "the address of -metrics: ", "127.0.0.1:-1": "invalid port"} {
		if got := main_(t, sums, nil, "-metrics", address); got.code != ExitUsage || !strings.Contains(got.stderr, say) {
			t.Errorf("-metrics %s: exit code %d:\n%s", address, got.code, got.stderr)
		}
	}
	if got := main_(t, sums, nil, "-runner=distributed", "-endpoint=localhost:1", "-work", "-metrics=127.0.0.1:0"); got.code != ExitUsage || !strings.Contains(got.stderr, "no metrics of its own") {
		t.Errorf("exit code %d:\n%s", got.code, got.stderr)
	}
}

package millrace

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
)

// This file defines and checks the command line.

// AddFlags defines the flags that set o. Their defaults are the present values of o. Only
// [Program] has the flags for Kafka, Status, StatusAccess, StopTimeout, SetAside and SetAsideDir. AddFlags
// panics, as package flag does, if fs already has a flag with one of their names.
func (o *Options) AddFlags(fs *flag.FlagSet) {
	if o.Runner == "" {
		o.Runner = "direct"
	}
	fs.Func("runner", "what runs the pipeline: direct (this process), kafka (all processes with the same -app) or distributed (an engine, see -endpoint) (default direct)", func(s string) error {
		if err := checkRunner(s); err != nil {
			return err
		}
		o.Runner = s
		return nil
	})
	fs.Func("parallelism", "tasks per stage, at least 1 (default one per core; on an engine, what that decides)", func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			return errors.New("it must be a whole number, at least 1")
		}
		o.Parallelism = n
		return nil
	})
	batch := "some thousand"
	if o.SourceBatch > 0 {
		batch = fmt.Sprint(o.SourceBatch)
	}
	countFlag(fs, &o.SourceBatch, "source-batch", "elements that are read before the watermark follows; 1 is exact about what is late, and slower (default "+batch+")", 1)
	fs.StringVar(&o.StateDir, "state-dir", o.StateDir, "`folder` for state and checkpoints; a run continues from the newest checkpoint there (default: state only in memory)")
	fs.BoolVar(&o.AllowDroppedState, "allow-dropped-state", o.AllowDroppedState, "start even if state is lost that no transform uses any more, or output of a removed sink that was not committed")
	fs.BoolVar(&o.AllowChangedIO, "allow-changed-io", o.AllowChangedIO, "start even if input or output has another place or format than in the checkpoint")
	o.addCheckpointFlags(fs)
	o.addEngineFlags(fs)
}

// addCheckpointFlags defines the flags about checkpoints and failures.
func (o *Options) addCheckpointFlags(fs *flag.FlagSet) {
	durationFlag(fs, &o.CheckpointEvery, "checkpoint-every", "`duration` between two checkpoints, at least 1ms; the direct runner needs -state-dir for it (default 10s)", time.Millisecond)
	durationFlag(fs, &o.CheckpointPause, "checkpoint-pause", "least `duration` from the end of a checkpoint to the beginning of the next; the direct runner needs -state-dir for it (default none)", 0)
	durationFlag(fs, &o.CheckpointTimeout, "checkpoint-timeout", "`duration` after which a checkpoint is given up, at least 1ms; the direct runner needs -state-dir for it (default 10m)", time.Millisecond)
	countFlag(fs, &o.CheckpointFailures, "checkpoint-failures", "how many checkpoints in a row may fail without the run failing; it needs -state-dir (default 0)", 0)
	countFlag(fs, &o.CheckpointRetain, "checkpoint-retain", "how many checkpoints are kept, at least 1; it needs -state-dir (default 2)", 1)
	bytesFlag(fs, &o.StateMemory, "state-memory", "`bytes` of state to keep in memory, such as 256MB or 2GB; it needs -state-dir (default 1GB)")
	fs.StringVar(&o.Restore, "restore", o.Restore, "start from a savepoint, from the newest checkpoint of another state `folder`, or from the URL of shipped checkpoints; it is copied to -state-dir, which must have no state; with -runner=kafka: a new app begins with it; with -runner=distributed: the path of a savepoint of Flink")
	fs.StringVar(&o.CheckpointShip, "checkpoint-ship", o.CheckpointShip, "`URL` of an object store that gets a copy of each checkpoint, in case this machine is lost (default none)")
	fs.BoolVar(&o.CommitShipped, "commit-shipped", o.CommitShipped, "commit output only after its checkpoint was shipped")
	usage := fmt.Sprintf("with -state-dir: `what` to do after a failure: none; or fixed,attempts=3,delay=10s; or rate,failures=3,within=5m,delay=10s (default %v)", direct.DefaultRestart())
	fs.Func("restart", usage, func(s string) (err error) {
		o.Restart, err = direct.ParseRestart(s)
		return err
	})
}

// addEngineFlags defines the flags about the engine.
func (o *Options) addEngineFlags(fs *flag.FlagSet) {
	fs.StringVar(&o.Engine.Endpoint, "endpoint", o.Engine.Endpoint, "with -runner=distributed: `address` of the engine's job service, such as localhost:8099")
	fs.StringVar(&o.Engine.Flink, "flink", o.Engine.Flink, "with -runner=distributed: `address` of the REST of a Flink cluster, such as localhost:8081: a job that is stopped ends there, too, and leaves a savepoint if its input never ends")
	fs.StringVar(&o.Engine.Listen, "listen", o.Engine.Listen, "with -runner=distributed: `address` of this process that the engine can reach (default a free port of localhost)")
	fs.StringVar(&o.Engine.Workers, "workers", o.Engine.Workers, "with -runner=distributed: the `processes` that do the work: HOST:PORT of one that was started with -work; or process:PATH or docker:IMAGE, which the engine starts itself (default this process)")
	fs.StringVar(&o.Engine.WorkerBinary, "worker-binary", o.Engine.WorkerBinary, "with -workers=process:PATH or docker:IMAGE: the `file` of the program that the engine gets for its workers, or none if they have it already (default this program)")
	fs.BoolVar(&o.Work, "work", o.Work, "with -runner=distributed: do the work for jobs that are submitted with -workers=HOST:PORT, and wait for the engine at -listen")
	countFlag(fs, &o.Engine.KeyGroups, "key-groups", "with -runner=distributed or kafka: how many groups the keys are divided into, the most cores that a stage can use (default 32)", 1)
	fs.Func("engine-option", "with -runner=distributed: an option of the engine, as `name=value`, such as parallelism=4; may be repeated", func(s string) error {
		name, value, ok := strings.Cut(s, "=")
		if !ok || name == "" {
			return errors.New("it must be name=value, such as parallelism=4")
		}
		if o.Engine.Options == nil {
			o.Engine.Options = map[string]any{}
		}
		o.Engine.Options[name] = typed(value)
		return nil
	})
	o.addSecurityFlags(fs)
}

// typed returns the value of an engine's option: a number, true or false, or text. A number that would lose
// something, such as 2.10, stays text: it may be a name.
func typed(s string) any {
	if n, err := strconv.ParseFloat(s, 64); err == nil && !math.IsNaN(n) && !math.IsInf(n, 0) && strconv.FormatFloat(n, 'f', -1, 64) == s {
		return n
	}
	if b, err := strconv.ParseBool(s); err == nil {
		return b
	}
	return s
}

// addSecurityFlags defines the flags that protect the connections with the engine.
func (o *Options) addSecurityFlags(fs *flag.FlagSet) {
	encrypted := func() *tls.Config {
		if o.Engine.Security.TLS == nil {
			o.Engine.Security.TLS = new(tls.Config)
		}
		return o.Engine.Security.TLS
	}
	o.fileFlag(fs, "tls-ca", "with -runner=distributed or kafka: encrypt the connections, and trust those whom the certificates in this `file` vouch for; system stands for those of this machine", func(path string) error {
		config := encrypted()
		if path == "system" {
			return nil
		}
		var err error
		config.RootCAs, err = readAuthorities(path)
		return err
	})
	o.fileFlag(fs, "tls-cert", "with -runner=distributed or kafka: encrypt the connections; this `file` has the certificate of this process and its key", func(path string) error {
		cert, err := tls.LoadX509KeyPair(path, path)
		if err != nil {
			return err
		}
		encrypted().Certificates = []tls.Certificate{cert}
		return nil
	})
	o.fileFlag(fs, "token-file", "with -runner=distributed: this `file` has a token that is sent with each call, and wanted of the engine; it needs -tls-ca or -tls-cert", func(path string) error {
		var err error
		o.Engine.Security.Token, err = readToken(path)
		return err
	})
}

// checkFlags returns the error of flags that do not go together.
func (o Options) checkFlags() error {
	switch {
	case o.Runner == distributedRunner:
		return o.checkEngine()
	case o.Runner == kafkaRunner:
		return o.checkKafka()
	case o.SetAside > 0 && o.StateDir == "":
		return errors.New("-set-aside needs -state-dir: without a checkpoint, the run cannot go on after a failure")
	case o.CheckpointShip != "" && o.StateDir == "":
		return errors.New("-checkpoint-ship needs -state-dir, whose checkpoints are shipped")
	case o.CommitShipped && o.CheckpointShip == "":
		return errors.New("-commit-shipped needs -checkpoint-ship, the URL to ship to")
	}
	_, none := o.Restart.(direct.NoRestart)
	if o.Restart != nil && !none && o.StateDir == "" {
		return errors.New("-restart needs -state-dir: without a checkpoint to go on from, what the failed run did would be done twice")
	}
	return nil
}

// strayFlag returns an error if a flag comes after a word that is none. Package flag stops there, so the flag would have no
// effect: in -verbose true -state-dir s, for example, there would be no state directory. What follows -- is no flag.
func strayFlag(fs *flag.FlagSet, args []string, counts func(name string) bool) error {
	const end = "--"
	if n := len(args) - fs.NArg(); n > 0 && args[n-1] == end {
		return nil
	}
	for _, arg := range fs.Args() {
		if arg == end {
			return nil
		}
		if name := flagName(arg); fs.Lookup(name) != nil && counts(name) {
			return fmt.Errorf("the flag %s comes after %q and has no effect; put all flags first. Write -name=false for one that is true or false, quote a pattern such as '*.txt', and put -- before words of your own", arg, fs.Arg(0))
		}
	}
	return nil
}

// mainFlags are the settings of Main's flags that are not in Options.
type mainFlags struct {
	explain, planDiff, strict, logJSON bool
	progress                           time.Duration
	level                              slog.Level
	metrics                            string
}

// mainDefaults returns the defaults of the flags.
func (p Program) mainDefaults() (Options, mainFlags) {
	return p.Options, mainFlags{progress: cmp.Or(p.Options.ProgressEvery, 10*time.Second), level: slog.LevelInfo}
}

// addTo defines all of Main's flags.
func (m *mainFlags) addTo(fs *flag.FlagSet, o *Options) {
	o.AddFlags(fs)
	fs.BoolVar(&m.explain, "explain", false, "print the plan and exit")
	fs.BoolVar(&m.planDiff, "plan-diff", false, "print which state in -state-dir the pipeline would keep, change or lose, and exit")
	fs.DurationVar(&m.progress, "progress", m.progress, "log the progress this often; 0 is never")
	fs.TextVar(&m.level, "log-level", m.level, "debug, info, warn or error")
	fs.StringVar(&m.metrics, "metrics", m.metrics, "serve metrics for Prometheus at this `address`, such as localhost:9464, under /metrics (default: nowhere)")
	fs.BoolVar(&m.logJSON, "log-json", false, "log as JSON")
}

// report sets up how the progress is reported.
func (m *mainFlags) report(o *Options, logger *slog.Logger) {
	switch {
	case m.progress <= 0:
		o.Progress = nil
	case o.Progress == nil:
		o.Progress = func(r runners.Report) {
			if o.Runner != kafkaRunner || r.Member != nil { // until it has found its app, a member has nothing to tell
				logger.Info("progress", "report", r.String())
			}
		}
	}
	o.ProgressEvery = m.progress
}

func (m *mainFlags) logger(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: m.level}
	if m.logJSON {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// failing returns the function that tells the user why the program fails. With -log-json, that is one line, whatever -log-level is.
func (m *mainFlags) failing(w io.Writer) func(error) {
	if !m.logJSON {
		return func(err error) { fmt.Fprintln(w, err) }
	}
	logger := slog.New(slog.NewJSONHandler(w, nil))
	return func(err error) { logger.Error("the program failed", "error", err.Error()) }
}

// defined returns Main's flags.
func defined() *flag.FlagSet {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	o, m := Program{}.mainDefaults()
	m.addTo(fs, &o)
	return fs
}

// taken returns an error if the program has a flag with the name of one of Main's.
func taken(fs *flag.FlagSet) error {
	var errs []error
	defined().VisitAll(func(f *flag.Flag) {
		if fs.Lookup(f.Name) != nil {
			errs = append(errs, clash(f.Name))
		}
	})
	return errors.Join(errs...)
}

func clash(name string) error {
	return fmt.Errorf("the program defines the flag -%s, which millrace.Main has, too; give the program's another name", name)
}

// built calls build. Package flag panics if build defines a flag with the name of one of
// Main's; built returns that as an error.
func built(build func(*model.Pipeline) error, p *model.Pipeline) (err error) {
	defer func() {
		v := recover()
		if v == nil {
			return
		}
		text, _ := v.(string)
		_, name, _ := strings.Cut(text, "flag redefined: ")
		if defined().Lookup(name) == nil {
			panic(v)
		}
		err = fmt.Errorf("%w, and define it before millrace.Main is called: in the function that builds the pipeline, flags are set already", clash(name))
	}()
	return build(p)
}

func durationFlag(fs *flag.FlagSet, to *time.Duration, name, usage string, least time.Duration) {
	fs.Func(name, usage, func(s string) error {
		d, err := time.ParseDuration(s)
		if err != nil || d < least {
			return fmt.Errorf("it must be a duration of at least %v, such as 5s", least)
		}
		*to = d
		return nil
	})
}

func countFlag(fs *flag.FlagSet, to *int, name, usage string, least int) {
	fs.Func(name, usage, func(s string) error {
		n, err := strconv.Atoi(s)
		if err != nil || n < least {
			return fmt.Errorf("it must be a whole number, at least %d", least)
		}
		*to = n
		return nil
	})
}

func bytesFlag(fs *flag.FlagSet, to *int64, name, usage string) {
	fs.Func(name, usage, func(s string) error {
		n, err := parseBytes(s)
		if err != nil {
			return err
		}
		*to = n
		return nil
	})
}

// sizeText matches a size in upper case: its number, its fraction, and the first letter of its unit.
var sizeText = regexp.MustCompile(`^\+?(\d+)(\.\d+)? ?(?:([KMGT])I?)?B?$`)

// parseBytes reads a size such as 256MB, 1.5g or 512Mi. Units are powers of 1024.
func parseBytes(s string) (int64, error) {
	m := sizeText.FindStringSubmatch(strings.ToUpper(s))
	if m == nil {
		return 0, errors.New("it must be a number of bytes, or of KB, MB, GB or TB, such as 256MB or 1.5GB")
	}
	unit := int64(1)
	if m[3] != "" {
		unit <<= 10 * (1 + strings.Index("KMGT", m[3]))
	}
	whole, err := strconv.ParseInt(m[1], 10, 64)
	if err != nil || whole > math.MaxInt64/unit {
		return 0, errors.New("it is more than any machine has")
	}
	fraction, _ := strconv.ParseFloat("0"+m[2], 64)
	if n := whole*unit + min(int64(fraction*float64(unit)), unit-1); n > 0 {
		return n, nil
	}
	return 0, errors.New("it must be more than 0; leave the flag out for its default")
}

// What follows defines the flags that yield to a program's own. Programs may use any name that Main did not have when they
// were written. So a new flag goes here, and never into AddFlags.

// yieldPrefix is put in front of a name that the program has, too.
const yieldPrefix = "millrace-"

// yielding returns those flags.
func (m *mainFlags) yielding(o *Options) *flag.FlagSet {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.BoolVar(&m.strict, "strict", false, "with -plan-diff: exit with 1 also if saved values are lost, or fields would start at zero")
	durationFlag(fs, &o.StopTimeout, "stop-timeout", "`duration` after which a stop ends as a kill does; nothing is lost (default none)", 0)
	countFlag(fs, &o.SetAside, "set-aside", "with -state-dir or -runner=kafka: write an element to a file or a topic and go on without it, after it has failed the run so often (default never)", 0)
	fs.StringVar(&o.SetAsideDir, "set-aside-dir", o.SetAsideDir, "`folder` for the files of -set-aside (default set-aside in -state-dir)")
	o.addStatusFlags(fs)
	o.addKafkaFlags(fs)
	return fs
}

func (o *Options) addStatusFlags(fs *flag.FlagSet) {
	fs.StringVar(&o.Status, "status", o.Status, "serve a page, health checks, metrics and tables at this `address`, such as localhost:8080 (default: nowhere)")
	encrypted := func() *tls.Config {
		if o.StatusAccess.TLS = o.StatusAccess.TLS.Clone(); o.StatusAccess.TLS == nil {
			o.StatusAccess.TLS = new(tls.Config)
		}
		return o.StatusAccess.TLS
	}
	o.fileFlag(fs, "status-token-file", "this `file` has the token that lets clients see the page and the tables", func(path string) (err error) {
		o.StatusAccess.Token, err = readToken(path)
		return err
	})
	o.fileFlag(fs, "status-cert", "serve -status by HTTPS; this `file` has the certificate and its key, in PEM", func(path string) error {
		cert, err := tls.LoadX509KeyPair(path, path)
		encrypted().Certificates = []tls.Certificate{cert}
		return err
	})
	o.fileFlag(fs, "status-client-ca", "clients whom the certificates in this `file` vouch for may see the page and the tables; it needs -status-cert", func(path string) (err error) {
		encrypted().ClientCAs, err = readAuthorities(path)
		return err
	})
}

// fileFlag defines a flag with the path of a file. A process that the engine has started gets the same flags elsewhere,
// where there are no such files. It needs none.
func (o *Options) fileFlag(fs *flag.FlagSet, name, usage string, read func(path string) error) {
	fs.Func(name, usage, func(path string) error {
		if o.Engine.Launch != nil {
			return nil
		}
		return read(path)
	})
}

func readToken(path string) (string, error) {
	token, err := os.ReadFile(path)
	if token = bytes.TrimSpace(token); err == nil && len(token) == 0 {
		err = errors.New("the file is empty")
	}
	return string(token), err
}

func readAuthorities(path string) (*x509.CertPool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return pool, nil
}

// addYielding defines the flags of from in fs. A flag whose name fs has gets yieldPrefix. Only those that args name are
// defined at once, since the program may still define flags while it builds the pipeline. The others are defined when the
// usage is printed. It returns the names that it has defined.
func addYielding(fs, from *flag.FlagSet, args []string) (added map[string]bool) {
	added = map[string]bool{}
	var later []flag.Flag
	from.VisitAll(func(f *flag.Flag) {
		ours := *f
		named := func(name string) bool {
			return slices.ContainsFunc(args, func(arg string) bool { return flagName(arg) == name })
		}
		if fs.Lookup(ours.Name) != nil || named(yieldPrefix+ours.Name) && !named(ours.Name) {
			ours.Name = yieldPrefix + ours.Name
		}
		switch {
		case fs.Lookup(ours.Name) != nil:
		case named(ours.Name):
			fs.Var(ours.Value, ours.Name, ours.Usage)
			added[ours.Name] = true
		default:
			later = append(later, ours)
		}
	})
	usage := fs.Usage
	fs.Usage = func() {
		for _, f := range later {
			if fs.Lookup(f.Name) == nil {
				fs.Var(f.Value, f.Name, f.Usage)
			}
		}
		if usage == nil {
			usage = fs.PrintDefaults
		}
		usage()
	}
	return added
}

// flagName returns the name in an argument that looks like a flag, or "".
func flagName(arg string) string {
	rest, isFlag := strings.CutPrefix(arg, "-")
	if !isFlag {
		return ""
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(rest, "-"), "=")
	return name
}

package cli

import (
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/runners/restart"
)

// If the program and Millrace both define a flag with the same name, the program's flag keeps the name, and Millrace's
// flag is renamed with ConflictingFlagPrefix.

// ConflictingFlagPrefix is prepended to the name of a Millrace flag if the program defines a flag with the same name.
const ConflictingFlagPrefix = "millrace-"

// A CommandLine identifies the Millrace flags in a program's flag set. It distinguishes an option that the user has set, which
// must have an effect, from a default of the program. The zero value has no flags.
type CommandLine struct {
	flags *flag.FlagSet
	// originalNames maps the name of each Millrace flag in flags to its name without ConflictingFlagPrefix.
	originalNames map[string]string
}

// SetFlags returns the original names of the Millrace flags that have been set.
func (c CommandLine) SetFlags() map[string]bool {
	set := map[string]bool{}
	if c.flags == nil {
		return set
	}
	c.flags.Visit(func(f *flag.Flag) {
		if name, ok := c.originalNames[f.Name]; ok {
			set[name] = true
		}
	})
	return set
}

// A FlagError reports a flag that would have no effect. The pipeline was not started.
type FlagError struct{ error }

// AddFlagsTo defines the flags that set o, for a program that parses its own command line. The function defines the
// backend's part of them.
func (o Options) AddFlagsTo(fs *flag.FlagSet, addBackendFlags func(*flag.FlagSet)) {
	library := flag.NewFlagSet("", flag.ContinueOnError)
	o.addOptionFlags(library)
	o.addStatusAccessFlags(library, false)
	addBackendFlags(library)

	originalNames := map[string]string{}
	library.VisitAll(func(f *flag.Flag) {
		name := f.Name
		if fs.Lookup(name) != nil {
			name = ConflictingFlagPrefix + name
		}
		fs.Var(f.Value, name, f.Usage)
		originalNames[name] = f.Name
	})
	*o.CommandLine = CommandLine{fs, originalNames}
}

// addOptionFlags defines the flags that set the fields of o. Their defaults are the current values of those fields.
func (o Options) addOptionFlags(fs *flag.FlagSet) {
	CountFlag(fs, o.Parallelism, "parallelism", "`number` of tasks per stage (default one per core; on a portable runner, its own default)", 1)
	batch := "a few thousand"
	if *o.SourceBatch > 0 {
		batch = strconv.Itoa(*o.SourceBatch)
	}
	CountFlag(fs, o.SourceBatch, "source-batch", "`number` of elements read between two watermark updates; 1 makes the lateness of a bounded source exact, and is slower (default "+batch+")", 1)
	fs.StringVar(o.StateDir, "state-dir", *o.StateDir, "`directory` for state and checkpoints; the job resumes from its newest checkpoint (default: state only in memory)")
	bytesFlag(fs, o.StateMemory, "state-memory", "`bytes` of state to keep in memory, such as 256MB or 2GB; except for SQL on files, needs -state-dir (default 1GB, or less under a container's memory limit), or -local-dir on Kafka and Flink (default all)")
	DurationFlag(fs, o.CheckpointEvery, "checkpoint-every", "checkpoint `interval`, at least 1ms; the direct runner needs -state-dir (default 10s)", time.Millisecond)
	DurationFlag(fs, o.CheckpointPause, "checkpoint-pause", "minimum `duration` from the end of one checkpoint to the start of the next; the direct runner needs -state-dir (default none)", 0)
	DurationFlag(fs, o.CheckpointTimeout, "checkpoint-timeout", "`duration` after which a checkpoint fails, at least 1ms; the direct runner needs -state-dir (default 10m)", time.Millisecond)
	CountFlag(fs, o.CheckpointFailures, "checkpoint-failures", "`number` of consecutive checkpoint failures to tolerate; needs -state-dir (default 0)", 0)
	CountFlag(fs, o.CheckpointRetain, "checkpoint-retain", "`number` of checkpoints to retain; needs -state-dir (default 2)", 1)
	fs.StringVar(o.Restore, "restore", *o.Restore, "start from the savepoint, state directory or checkpoint storage URL at this `path`; it is copied to an empty -state-dir, or seeds a new Kafka application; on Flink, the path of a Flink savepoint")
	fs.BoolVar(o.AllowDroppedState, "allow-dropped-state", *o.AllowDroppedState, "start even if that discards the state of a removed transform, or uncommitted output of a removed sink")
	fs.BoolVar(o.AllowChangedIO, "allow-changed-io", *o.AllowChangedIO, "start even if the location or format of an input or output differs from that in the checkpoint")
	fs.BoolVar(o.AllowRepeatedOutput, "allow-repeated-output", *o.AllowRepeatedOutput, "start even if the latest checkpoint is missing or corrupt, so that sinks commit results a second time")
	usage := fmt.Sprintf("restart `strategy`: none; or fixed,attempts=3,delay=10s; or rate,failures=3,within=5m,delay=10s; the direct runner needs -state-dir (default %v)", restart.Default())
	fs.Func("restart", usage, func(s string) (err error) {
		*o.Restart, err = restart.Parse(s)
		return err
	})
	DurationFlag(fs, o.StopTimeout, "stop-timeout", "`duration` after which a graceful stop is aborted; the next start resumes from the last checkpoint (default none)", 0)
	fs.StringVar(o.CheckpointStorage, "checkpoint-storage", *o.CheckpointStorage, "`URL` of an object store to which checkpoints are uploaded, so that they survive the loss of this machine (default none)")
	fs.BoolFunc("commit-after-upload", "commit output only after its checkpoint is uploaded; with =false, a failover duplicates output (default true with -checkpoint-storage)", setOpposite(o.CommitBeforeUpload))
	listFlag(fs, o.Rebuild, "rebuild", "comma-separated `names` of transforms whose results are computed again from their tables, for changes that are not detected")
	fs.BoolVar(o.ForbidRebuild, "forbid-rebuild", *o.ForbidRebuild, "refuse to start if results would have to be computed again from tables")
	listFlag(fs, o.AllowPartial, "allow-partial", "comma-separated `names` of transforms that may start although their results can be wrong, as without a rebuild or with incomplete windows; the refusal of an edit gives the name")
	fs.BoolFunc("withhold-partial", "withhold the incomplete first windows of an aggregation that is new on an existing stream; with =false, they are emitted (default true)", setOpposite(o.EmitPartial))
	CountFlag(fs, o.QuarantineAfter, "quarantine-after", "skip an element, and write it to a file or topic, after this `number` of failures; needs -state-dir or -runner=kafka; Flink needs -quarantine-dir, and skips only rows that a sink rejects (default never)", 0)
	fs.StringVar(o.QuarantineDir, "quarantine-dir", *o.QuarantineDir, "`directory` for quarantined elements (default set-aside in -state-dir)")
	fs.StringVar(o.Status, "status", *o.Status, "serve the status page, health checks, metrics and tables at this `address`, such as localhost:8080 (default none)")
	fs.BoolVar(&o.Debug.Sample, "sample", o.Debug.Sample, "keep recent elements for the status page and millrace tap; direct runner only")
	fs.BoolVar(&o.Debug.Trace, "trace", o.Debug.Trace, "allow choosing a key to trace, on the status page or with millrace explain; direct runner only")
	fs.StringVar(&o.Debug.TraceKey, "trace-key", o.Debug.TraceKey, "trace this `key` from the start; implies -trace")
	fs.StringVar(&o.Debug.TraceFile, "trace-file", o.Debug.TraceFile, "write the trace to this `file` when the job ends, for millrace explain")
}

// listFlag defines a flag that adds its values to a comma-separated list. It may be repeated.
func listFlag(fs *flag.FlagSet, list *string, name, usage string) {
	fs.Func(name, usage, func(s string) error {
		*list = strings.TrimPrefix(*list+","+s, ",")
		return nil
	})
}

// addStatusAccessFlags defines the flags that name the status server's token and certificate files. The launched
// argument is true in a worker that a portable runner has started. Such a worker does not read the files: it receives
// the same flags as the submitting process, but runs on a machine where the files do not exist and are not needed.
func (o Options) addStatusAccessFlags(fs *flag.FlagSet, launched bool) {
	access := o.StatusAccess
	encrypted := func() *tls.Config {
		if access.TLS = access.TLS.Clone(); access.TLS == nil {
			access.TLS = new(tls.Config)
		}
		return access.TLS
	}
	FileFlag(fs, launched, "status-token-file", "`file` with the token that clients need for the status page and tables", func(path string) (err error) {
		access.Token, err = ReadToken(path)
		return err
	})
	FileFlag(fs, launched, "status-cert", "serve -status over HTTPS, with the certificate and key in this PEM `file`", func(path string) error {
		cert, err := tls.LoadX509KeyPair(path, path)
		encrypted().Certificates = []tls.Certificate{cert}
		return err
	})
	FileFlag(fs, launched, "status-client-ca", "admit clients whose certificates are signed by a CA in this PEM `file`; needs -status-cert", func(path string) (err error) {
		encrypted().ClientCAs, err = ReadCACertificates(path)
		return err
	})
}

// FileFlag defines a flag whose value is a file path, which is passed to read. If ignored is set, the flag has no effect.
func FileFlag(fs *flag.FlagSet, ignored bool, name, usage string, read func(path string) error) {
	fs.Func(name, usage, func(path string) error {
		if ignored {
			return nil
		}
		return read(path)
	})
}

// parseFlags parses args into fs, which holds the program's own flags.
//
// Before parsing, parseFlags adds to fs only the Millrace flags that appear in args. The usage message of fs therefore
// lists just the program's flags, and printUsage lists Millrace's flags by topic. The others are added afterwards, so that
// the program can look them up.
func parseFlags(fs, library *flag.FlagSet, args []string, backend Backend) (CommandLine, error) {
	inArgs := func(name string) bool {
		return slices.ContainsFunc(args, func(arg string) bool { return flagName(arg) == name })
	}
	libraryFlags, defined := map[string]flag.Flag{}, map[string]string{}
	add := func(original *flag.Flag) {
		f := *original
		if fs.Lookup(f.Name) != nil || inArgs(ConflictingFlagPrefix+f.Name) && !inArgs(f.Name) {
			f.Name = ConflictingFlagPrefix + f.Name
		}
		if libraryFlags[original.Name] = f; fs.Lookup(f.Name) == nil && inArgs(f.Name) {
			fs.Var(f.Value, f.Name, f.Usage)
			defined[f.Name] = original.Name
		}
	}
	library.VisitAll(add)
	usage := fs.Usage
	if usage == nil {
		usage = fs.PrintDefaults
	}
	fs.Usage = func() {
		usage()
		printUsage(fs, libraryFlags, sectionsOf(backend), runnerFromArgs(args, backend.Role().Runner))
	}
	if err := fs.Parse(args); err != nil {
		return CommandLine{}, err
	}
	library.VisitAll(func(f *flag.Flag) {
		if fs.Lookup(f.Name) == nil {
			fs.Var(f.Value, f.Name, f.Usage)
		}
	})
	return CommandLine{fs, defined}, nil
}

// checkReservedFlag rejects a program that defines -plan-diff. The command millrace plan diff passes that flag, and such
// a program would start its job instead.
func checkReservedFlag(fs *flag.FlagSet) error {
	if fs.Lookup("plan-diff") != nil {
		return errors.New("the program defines the flag -plan-diff, which Millrace reserves; rename the program's flag")
	}
	return nil
}

// checkMisplacedFlags returns an error if a flag follows a positional argument, because package flag stops parsing
// there. For example, in "-verbose true -state-dir s", -state-dir would be ignored. Arguments after "--" are not
// treated as flags.
func checkMisplacedFlags(fs *flag.FlagSet, args []string) error {
	const end = "--"
	if n := len(args) - fs.NArg(); n > 0 && args[n-1] == end {
		return nil
	}
	for _, arg := range fs.Args() {
		if arg == end {
			return nil
		}
		if fs.Lookup(flagName(arg)) != nil {
			return fmt.Errorf("the flag %s comes after %q and has no effect; put all flags first. Write a boolean flag as -name=false, quote a pattern such as '*.txt', and put -- before positional arguments", arg, fs.Arg(0))
		}
	}
	return nil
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

// setOpposite returns the function of a Boolean flag that is true by default. The field has the opposite meaning, so that its
// zero value is the default.
func setOpposite(field *bool) func(string) error {
	return func(text string) error {
		value, err := strconv.ParseBool(text)
		*field = !value
		return err
	}
}

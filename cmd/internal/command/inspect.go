package command

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/internal/util/oneline"
)

// inspectJob sends the sampling or tracing request q to the running job whose state directory is dir.
func inspectJob(dir string, q trace.Request) (a trace.Response, err error) {
	request, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	response, err := control.SendRequest(dir, control.Request{Report: true, Inspect: request})
	if err != nil {
		return a, err
	}
	if response.Inspected == nil {
		return a, errors.New("the job was built with a version of Millrace that supports neither sampling nor tracing")
	}
	return a, json.Unmarshal(response.Inspected, &a)
}

// tapInterval is how often millrace tap asks for new samples.
const tapInterval = 200 * time.Millisecond

// runTap prints recent input elements of a transform, or lists the transforms that are sampled.
func runTap(args []string, stdout, stderr io.Writer) error {
	var key string
	var follow time.Duration
	dir, words, err := parseFlagsAndArgs("tap", args, stderr, func(fs *flag.FlagSet) {
		fs.StringVar(&key, "key", "", "sample only this `key`, from now on")
		fs.DurationVar(&follow, "for", 0, "keep printing new samples for this `duration` (default 5s with -key, otherwise 0)")
	})
	switch {
	case err != nil:
		return err
	case len(words) > 1 || len(words) == 0 && (key != "" || follow != 0) || len(words) == 1 && words[0] == "":
		return usageError{errors.New("millrace tap takes one transform; put the flags first")}
	case len(words) == 0:
		return listSampledTransforms(dir, stdout)
	case key != "":
		follow = cmp.Or(follow, 5*time.Second)
	}
	q, printed := trace.Request{Samples: words[0], Key: key, Select: true}, int64(0)
	for end := time.Now().Add(follow); ; q.Select = false {
		a, err := inspectJob(dir, q)
		if err != nil {
			return err
		}
		if skipped := a.Samples.Discarded - printed; skipped > 0 {
			fmt.Fprintf(stderr, "(%d older samples were discarded)\n", skipped)
		}
		for _, s := range a.Samples.Elements {
			if s.Number > printed {
				if _, err := fmt.Fprintln(stdout, s); err != nil {
					return err
				}
				printed = s.Number
			}
		}
		if time.Until(end) <= 0 {
			break
		}
		time.Sleep(min(tapInterval, time.Until(end)))
	}
	if printed == 0 {
		fmt.Fprintln(stderr, "no element has been sampled yet; wait longer with -for")
	}
	return nil
}

func listSampledTransforms(dir string, stdout io.Writer) error {
	a, err := inspectJob(dir, trace.Request{})
	if err == nil && a.Sampled == nil {
		return trace.ErrSamplingOff
	}
	for _, name := range a.Sampled {
		fmt.Fprintln(stdout, oneline.Escape(name))
	}
	return err
}

// runExplain prints the trace of a key, or exports it as a test.
func runExplain(args []string, stdout, stderr io.Writer) error {
	var dir, key, file, test string
	var f trace.TestFile
	fs := flag.NewFlagSet("millrace explain", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.StringVar(&dir, "state-dir", "", "the running job's state `directory`")
	fs.StringVar(&key, "key", "", "trace this `key` from now on, unless it is already traced")
	fs.StringVar(&file, "trace-file", "", "read the trace from this `file`, which a job has written, instead of from a running job")
	fs.StringVar(&test, "test", "", "write a Go test that replays the trace to this new `file`")
	fs.StringVar(&f.Package, "package", "main", "with -test: the package `name` of the test")
	fs.StringVar(&f.Build, "build", "build", "with -test: the `function` that builds the pipeline, a func(*model.Pipeline) error")
	err := fs.Parse(args)
	words := fs.Args()
	switch {
	case errors.Is(err, flag.ErrHelp):
		return err
	case err != nil:
		return usageError{err}
	case (dir == "") == (file == ""):
		return usageError{errors.New("millrace explain needs either -state-dir or -trace-file")}
	case len(words) > 1:
		return usageError{errors.New("millrace explain takes at most one transform; put the flags first")}
	}
	t, err := readTrace(dir, file, key)
	switch {
	case err != nil:
		return err
	case len(t.Transforms) == 0 && dir != "" && test == "":
		_, err := fmt.Fprintf(stdout, "The key %q is being traced, but has not reached a keyed transform yet. Run this command again later.\n", t.Key)
		return err
	case len(t.Transforms) > 0 && len(words) == 0 && test == "":
		for _, x := range t.Transforms {
			if _, err := fmt.Fprintln(stdout, x.Text(t.Key)); err != nil {
				return err
			}
		}
		return nil
	}
	x, err := t.Find(cmp.Or(words...))
	if err != nil {
		return err
	}
	if test == "" {
		_, err := fmt.Fprint(stdout, x.Text(t.Key))
		return err
	}
	source, err := x.GoTest(t.Key, f)
	if err != nil {
		return err
	}
	for _, note := range x.Caveats() {
		fmt.Fprintln(stderr, note)
	}
	return createNewFile(test, source)
}

// readTrace returns a key's trace from the running job whose state directory is dir or, if dir is "", from file. If key
// is not "", it selects the traced key.
func readTrace(dir, file, key string) (*trace.Trace, error) {
	if dir != "" {
		a, err := inspectJob(dir, trace.Request{Trace: true, Key: key, Select: key != ""})
		if err == nil && a.Trace.Key == "" {
			err = errors.New("no key is being traced; choose one with -key")
		}
		return a.Trace, err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var t trace.Trace
	if err := json.Unmarshal(text, &t); err != nil || t.Transforms == nil {
		return nil, fmt.Errorf("%s is not a trace file; a job writes one with -trace-key KEY -trace-file FILE", file)
	}
	if key != "" && key != t.Key {
		return nil, fmt.Errorf("trace file %s was recorded for a different key, %q; run the job again with -trace-key %q", file, t.Key, key)
	}
	return &t, nil
}

// createNewFile writes content to a new file. It fails if the file exists, because the file may be an exported test
// that the user has since edited.
func createNewFile(name string, content []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}

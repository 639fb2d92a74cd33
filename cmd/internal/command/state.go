package command

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/inspect"
	"github.com/millrace/millrace/internal/util/oneline"
	"github.com/millrace/millrace/objectstore"
)

// runState prints the state in a checkpoint. A missing key is an error, so that scripts can test for it.
func runState(args []string, stdout, stderr io.Writer) (err error) {
	var (
		largest         int
		export, keyJSON bool
	)
	dir, words, err := parseFlagsAndArgs("state", args, stderr, func(fs *flag.FlagSet) {
		fs.Func("largest", "list the `n` largest keys", func(s string) (err error) {
			if largest, err = strconv.Atoi(s); err != nil || largest < 1 {
				return errors.New("value must be a positive integer")
			}
			return nil
		})
		fs.BoolVar(&export, "export", false, "print all state as JSON lines, one per key and window")
		fs.BoolVar(&keyJSON, "key-json", false, "the key is JSON even if the keys are strings")
	})
	switch {
	case err != nil:
		return err
	case len(words) > 2:
		return usageError{errors.New("millrace state takes an optional transform and key; put the flags first, and quote a key that contains spaces")}
	case export && largest > 0 || len(words) == 2 && (export || largest > 0):
		return usageError{errors.New("millrace state takes only one of -largest, -export and a key; put the flags first")}
	case keyJSON && len(words) < 2:
		return usageError{errors.New("-key-json requires a transform and a key")}
	case objectstore.IsURL(dir):
		return errors.New("millrace state reads only local directories; download the checkpoint with millrace copy first")
	}
	c, err := inspect.Open(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	for _, s := range c.Skipped {
		fmt.Fprintf(stderr, "skipping checkpoint %d, which is corrupt or incomplete: %v\n", s.ID, s.Err)
	}
	states := c.States
	if len(words) > 0 {
		if states, err = c.StatesOf(words[0]); err != nil {
			return err
		}
	}
	switch {
	case len(words) == 2:
		return printKeyState(c, states, words[1], keyJSON, stdout)
	case export:
		return exportStates(states, stdout)
	case largest > 0:
		return printLargestKeys(states, largest, stdout)
	}
	return printStateSummary(c, states, stdout)
}

func printStateSummary(c *inspect.Checkpoint, states []*inspect.State, stdout io.Writer) error {
	var bytes int64
	for _, f := range c.Manifest.Files {
		bytes += f.Size
	}
	fmt.Fprintf(stdout, "%s, taken %s, %d bytes on disk\n\n", c.Path, c.Manifest.Created.UTC().Format(time.RFC3339), bytes)
	if len(states) == 0 {
		_, err := fmt.Fprintln(stdout, "no transform has state")
		return err
	}
	w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "TRANSFORM\tKIND\tSTATE\tKEYS\tWINDOWS\tBYTES\tWATERMARK")
	for _, s := range states {
		sum, err := s.Summarize()
		if err != nil {
			return err
		}
		keys, windows, watermark := "-", "-", "-"
		if s.Keyed() {
			keys = fmt.Sprint(sum.Entries)
		}
		if s.Layout != backend.ByKey {
			windows = fmt.Sprint(sum.Windows)
		}
		if stage, ok := c.Stage(s.Transform.Name); ok {
			watermark = stage.Watermark.String()
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%d\t%s\n", oneline.Escape(s.Transform.Name), oneline.Escape(s.Transform.Kind), oneline.Escape(s.Name), keys, windows, sum.Bytes, watermark)
	}
	return w.Flush()
}

func printLargestKeys(states []*inspect.State, n int, stdout io.Writer) error {
	keys, err := inspect.LargestKeys(states, n)
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "BYTES\tTRANSFORM\tSTATE\tWINDOW\tKEY")
	for _, k := range keys {
		key, err := k.State.KeyJSON(k.Key)
		if err != nil {
			return k.State.WrapError(err)
		}
		key = readableRows(k.State, key)
		window := "all"
		if k.State.Layout == backend.ByWindow {
			window = k.Window.String()
		}
		fmt.Fprintf(w, "%d\t%s\t%s\t%s\t%s\n", k.Bytes, oneline.Escape(k.State.Transform.Name), oneline.Escape(k.State.Name), window, key)
	}
	return w.Flush()
}

func printKeyState(c *inspect.Checkpoint, states []*inspect.State, key string, isJSON bool, stdout io.Writer) (err error) {
	transform := states[0].Transform.Name
	if states = slices.DeleteFunc(states, func(s *inspect.State) bool { return !s.Keyed() }); len(states) == 0 {
		return fmt.Errorf("the state of %q is not stored by key; print it with -export", transform)
	}
	text := []byte(key)
	if columns, isSQL := states[0].Transform.Columns["key"]; isSQL {
		var row value.Row
		if err := row.ParseKey(key, columns); err != nil {
			return err
		}
		if text, err = inspect.Text(row).MarshalJSON(); err != nil {
			return err
		}
	} else if !isJSON && states[0].HasStringKeys() {
		if text, err = inspect.Text(key).MarshalJSON(); err != nil {
			return err
		}
	}
	var records []*inspect.Record
	for _, s := range states {
		if err := s.Get(text, func(r *inspect.Record) error { records = append(records, readableRecord(s, r)); return nil }); err != nil {
			return err
		}
	}
	if len(records) == 0 {
		return fmt.Errorf("%q has no state for the key %s in %s", transform, readableRows(states[0], text), c.Path)
	}
	e := json.NewEncoder(stdout)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(records)
}

func exportStates(states []*inspect.State, stdout io.Writer) error {
	w := bufio.NewWriter(stdout)
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	for _, s := range states {
		if err := s.Export(func(r *inspect.Record) error { return e.Encode(readableRecord(s, r)) }); err != nil {
			_ = w.Flush() // flush so that the output ends with a complete line
			return err
		}
	}
	return w.Flush()
}

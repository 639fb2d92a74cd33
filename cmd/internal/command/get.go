package command

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/millrace/millrace/internal/runner/control"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/runners"
)

// runGet prints rows of a table of the running job, or lists its tables. A missing key is an error, so that scripts can
// test whether a key exists.
func runGet(args []string, stdout, stderr io.Writer) error {
	var q control.Query
	dir, words, err := parseFlagsAndArgs("get", args, stderr, func(fs *flag.FlagSet) {
		fs.Func("from", "the start `key`, inclusive", func(s string) error { q.From = new([]byte(s)); return nil })
		fs.Func("to", "the end `key`, exclusive", func(s string) error { q.To = new([]byte(s)); return nil })
		fs.Func("prefix", "select keys with this `prefix`", func(s string) error { q.Prefix = []byte(s); return nil })
		fs.IntVar(&q.Limit, "limit", 0, fmt.Sprintf("the maximum number of rows, up to %d (default %d)", runners.MaxRows, runners.DefaultRows))
	})
	switch {
	case err != nil:
		return err
	case len(words) == 0 && q.From == nil && q.To == nil && q.Prefix == nil && q.Limit == 0:
		return listTables(dir, stdout)
	case len(words) == 0 || len(words) > 2:
		return usageError{errors.New("millrace get takes a table and an optional key; put the flags first, and quote a key that contains spaces")}
	case len(words) == 2:
		q.Key = new([]byte(words[1]))
	}
	q.Table = words[0]
	a, err := control.SendRequest(dir, control.Request{Report: true, Query: &q})
	if err != nil {
		return err
	}
	if a.Rows == nil {
		return errors.New("the job was built with a version of Millrace that does not support queries")
	}
	var response struct {
		Watermark string
		Rows      []json.RawMessage
	}
	if err := json.Unmarshal(a.Rows, &response); err != nil {
		return err
	}
	if q.Key != nil && len(response.Rows) == 0 {
		return fmt.Errorf("the table %s has no key %q; its watermark is %s", q.Table, *q.Key, response.Watermark)
	}
	return printJSON(a.Rows, stdout)
}

func listTables(dir string, stdout io.Writer) error {
	a, err := control.SendRequest(dir, control.Request{Report: true})
	if err != nil {
		return err
	}
	var r runners.Report
	if err := json.Unmarshal(a.Report, &r); err != nil {
		return err
	}
	if len(r.Tables) == 0 {
		return fmt.Errorf("the job is %s and has no tables; publish one with queries.Publish", r.State)
	}
	w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', 0)
	for _, t := range r.Tables {
		fmt.Fprintf(w, "%s\t%s -> %s\t%s\twatermark %v\n", t.Name, t.Key, t.Value, plural.Format(t.Rows, "row"), t.Watermark)
	}
	return w.Flush()
}

func printJSON(text []byte, stdout io.Writer) error {
	var b bytes.Buffer
	if err := json.Indent(&b, text, "", "  "); err != nil {
		return err
	}
	_, err := fmt.Fprintln(stdout, b.String())
	return err
}

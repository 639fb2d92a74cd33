// Package protocol defines the files through which "millrace rehearse" and a rehearsed program communicate. The
// command creates a directory with a [Request] and a copy of the checkpoint. The program adds its [Record] lines and,
// if it succeeds, a [Result].
//
// The files are temporary, but the command and the programs may be built from different releases. Increase [Version]
// with any incompatible change.
package protocol

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/model"
)

// Version is the version of the protocol.
const Version = 2

// Flag is the program's flag that names the directory if [Env] is not set.
const Flag = "rehearse"

// FlagUsage is the usage text of Flag. The rehearse command refuses to start an executable that does not contain this
// text, because only a Program can rehearse its pipeline. The text must therefore never change.
const FlagUsage = "set by \"millrace rehearse\": run from the checkpoint copy in this `directory`, and record the output there instead of writing it"

// StateDir returns the path of the private state directory in dir.
func StateDir(dir string) string { return filepath.Join(dir, "state") }

// RecordsFile returns the path of the file in dir that has one [Record] per line, as JSON.
func RecordsFile(dir string) string { return filepath.Join(dir, "records.jsonl") }

// A Request configures one program's run.
type Request struct {
	Version int
	// Limit is the maximum number of elements to read from each split.
	Limit int64
	// Now is the processing time, which is the same in all runs and does not advance.
	Now model.Timestamp
	// AllowAsync permits the calls of Async transforms.
	AllowAsync bool
	// AdvanceWatermarks lets the sources' watermarks advance while input is read. Otherwise the watermarks do not advance
	// until the input ends.
	AdvanceWatermarks bool
	// Repeat, if not nil, is the result of an earlier rehearsal. The requested rehearsal then reads the same input, and
	// reports any renamed sources and sinks under their earlier names.
	Repeat *Result
}

// A Result describes a completed run.
type Result struct {
	Inputs map[string]Input // by source name
	Sinks  []string
	Tags   map[string]string // the struct tags in each sink's element type, by sink name
	Timers map[string]Timers // by transform name
}

// Timers summarizes the timers that a transform has set.
type Timers struct {
	// Set counts the timers, and Unfired those among them that were set for a future processing time.
	Set, Unfired int64
	// Sum is the wrapping sum of their times, or 0 for a transform that joins or orders by time. Latest is the maximum.
	Sum    uint64
	Latest model.Timestamp
}

// An Input summarizes the elements that a source has produced.
type Input struct {
	// Splits maps each split ID to its element count.
	Splits map[string]int64
	// Digest is a hash of the elements' values that does not depend on their order. Two digests are comparable only
	// if Type, the structure of the element type, is equal.
	Digest uint64
	Type   string
	// Limited is set if a split has reached Request.Limit.
	Limited bool
	// Unread is the reason why the source was not read, or "".
	Unread string
}

// ElementCount returns the number of elements in all splits.
func (in Input) ElementCount() (n int64) {
	for _, count := range in.Splits {
		n += count
	}
	return n
}

// A Record is an element that has reached a sink. Key and Value are canonical text without control characters.
type Record struct {
	Sink, Key, Value string
	Window           model.Window
	Retraction       bool `json:",omitempty"`
	// Speculative is set if the value depends on the time at which a trigger fired, as in an early or late pane.
	Speculative bool `json:",omitempty"`
	// Replaces is set if the record replaces earlier records with the same sink, key and window, and a lower Pane index.
	Replaces bool  `json:",omitempty"`
	Pane     int64 `json:",omitempty"`
}

const requestName, resultName = "request.json", "result.json"

// Write stores the request in dir.
func (q Request) Write(dir string) error {
	q.Version = Version
	return writeJSONFile(dir, requestName, q)
}

// ReadRequest returns the request in dir.
func ReadRequest(dir string) (q Request, err error) {
	if err := readJSONFile(dir, requestName, &q); err != nil {
		return q, fmt.Errorf("-%s is set by the command \"millrace rehearse\", which prepares the directory; use that command: %w", Flag, err)
	}
	if q.Version != Version {
		return q, fmt.Errorf("the millrace command uses rehearsal protocol %d, but this program uses %d; build both with the same release", q.Version, Version)
	}
	return q, nil
}

// Write stores the result in dir.
func (r *Result) Write(dir string) error { return writeJSONFile(dir, resultName, r) }

// ReadResult returns the result in dir.
func ReadResult(dir string) (*Result, error) {
	r := new(Result)
	return r, readJSONFile(dir, resultName, r)
}

func writeJSONFile(dir, name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), b, 0o600)
}

func readJSONFile(dir, name string, v any) error {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

package direct

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/millrace/millrace/internal/runner/inspect"
	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/model"
)

// Debug enables the recording of elements, for the status page and the commands millrace tap and millrace explain.
// Everything is off by default, because elements are user data. See docs/operations/debugging.md.
//
// Values are shown up to 1,000 bytes, and include unexported fields. The empty string cannot be chosen as a key.
type Debug struct {
	// Sample keeps recent input elements of each shuffle and sink.
	Sample bool
	// Trace allows choosing a key to trace while the job runs. A floating-point sum of the traced key may round
	// differently.
	Trace bool
	// TraceKey is a key to trace from the start of the job, and implies Trace. Give a string key as it is, and any other
	// key as JSON or in the text format that its type defines.
	TraceKey string
	// TraceFile is the file to which the trace is written when the job ends. It needs Trace or TraceKey. A new file
	// is readable only by its owner.
	TraceFile string
}

// newRecorder returns nil if nothing is enabled.
func (d Debug) newRecorder(p *model.Pipeline) (*inspect.Recorder, error) {
	tracing := d.Trace || d.TraceKey != ""
	switch {
	case d.TraceFile != "" && !tracing:
		return nil, errors.New("direct: a trace file needs a key to trace; set -trace-key (Debug.TraceKey) or -trace (Debug.Trace)")
	case !tracing && !d.Sample:
		return nil, nil
	}
	r, err := inspect.New(p, d.Sample, tracing, d.TraceKey)
	if err != nil {
		return nil, fmt.Errorf("direct: %w", err)
	}
	return r, d.writeTrace(r) // so that a wrong path fails now, and not after the job
}

// writeTrace writes the trace file, if one is configured. The file is readable only by its owner, because it contains
// user data.
func (d Debug) writeTrace(r *inspect.Recorder) error {
	if d.TraceFile == "" {
		return nil
	}
	a, err := r.Inspect(trace.Request{Trace: true})
	var text []byte
	if err == nil {
		text, err = json.Marshal(a.Trace)
	}
	if err == nil {
		err = os.WriteFile(d.TraceFile, text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("direct: writing the trace file: %w", err)
	}
	return nil
}

// Inspect implements [trace.Source].
func (j *job) Inspect(q trace.Request) (trace.Response, error) {
	<-j.recorderReady
	return j.recorder.Inspect(q)
}

// inspectJSON is Inspect for the control socket.
func (j *job) inspectJSON(request []byte) ([]byte, error) {
	var q trace.Request
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	a, err := j.Inspect(q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}

package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/sinkcontract/pending"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// A Manifest describes a checkpoint, and lists its files. [Store.Commit] sets Format,
// KeyGroups and Files.
type Manifest struct {
	Format int
	// ID increases with each checkpoint of a directory.
	ID uint64
	// Savepoint is the name of a checkpoint that is retained until a user deletes it. It is "" for regular
	// checkpoints.
	Savepoint string
	Created   time.Time
	// Transforms describes the pipeline's transforms. It is opaque to this package.
	Transforms []Transform
	KeyGroups  int
	Cells      []Cell
	Stages     []Stage
	Sources    []Source
	Sinks      []Sink
	// Finished is set if the pipeline had run to completion.
	Finished bool
	// Draining is set if the job was being drained. Sources must not resume reading, even if they have Splits.
	Draining bool
	// InputEnded is set with Draining if the sources have ended without a request, so that no input is missing.
	InputEnded bool
	// Program identifies the executable and the arguments that the digests in Transforms were last verified with. It is ""
	// if the checkpoint has no digests.
	Program string
	// Servers is the job's history of servers that have worked; see package outagewait. It is optional: nil means unknown.
	Servers []string
	Files   []File
	// Unread lists the prepared output that has no data in Sinks. Only the result of [Decode] has any.
	Unread []UnreadCommittable
}

// A Transform is a checkpoint's description of a transform.
type Transform struct {
	Name, Kind string
	// Windows describes an aggregation's windowing strategy, which includes Trigger and Lateness.
	Windows  string
	Trigger  string
	Lateness time.Duration
	// ExpiredUntil is the end of the last window that had expired when the allowed lateness was increased. It is
	// model.MinTimestamp if the allowed lateness was never increased.
	ExpiredUntil model.Timestamp
	// Site is the source location that created the transform.
	Site string
	// Description identifies a source's input or a sink's output, or is "" if unknown.
	Description string
	// Target is a sink's exclusive destination, or "" if it has none.
	Target string
	// Marks are the transform's identifying features, and Inputs the indexes of the transforms that feed it; see
	// package lineage. Older versions did not save them.
	Marks  []string
	Inputs []int
	// Totals holds the transform's lifetime element counts. It is optional: older versions neither save nor read it.
	Totals Totals
	// Columns names the columns of the SQL rows in the transform's state, for display. It is optional, like Totals.
	Columns map[string][]string
	History
}

// Totals counts a transform's elements that were dropped, assigned to no window (Windowless) or quarantined (Withheld)
// since the job first started. Lost has the times of the job's reported losses. See package totals.
type Totals struct {
	Dropped    int64            `json:"dropped,omitempty"`
	Windowless int64            `json:"windowless,omitempty"`
	Withheld   map[string]int64 `json:"withheld,omitempty"`
	Lost       map[string]int64 `json:"lost,omitempty"`
}

// A Cell describes a named state whose stored keys start with ID. Schemas is its schema history, oldest first, which
// is opaque to this package.
type Cell struct {
	ID      uint32
	Name    string
	Schemas []string
}

// A Stage records the checkpointed progress of a stage.
type Stage struct {
	Name                string
	Watermark, Out, Now model.Timestamp
	// Tasks holds the watermark of each task, if the watermarks differ. Watermark is the lowest of them.
	Tasks []model.Timestamp
	// Waiting names the states that store in-flight elements of asynchronous transforms. Those elements held back the
	// output watermark (Out). Older versions did not save this field.
	Waiting []string
	// Midway lists the tasks that had not finished advancing to their watermark.
	Midway []PartialAdvance
	// Highest is the highest timestamp that the stage has assigned to an element. It is nil if there is none, or if an
	// older version took the checkpoint.
	Highest *model.Timestamp
	// LastWatermark is the highest watermark with which a split of the source has ended. It is nil if no transform needs it.
	LastWatermark *model.Timestamp
}

// A PartialAdvance records the progress of an unfinished watermark advance. The key groups in [First, End) had
// completed all work scheduled before the time At. The key groups in [First, Fired) had also completed the work
// scheduled exactly at that time. Individual keys may have completed the whole watermark advance.
type PartialAdvance struct {
	First, Fired, End int
	At                model.Timestamp
}

// HasPartialAdvance reports whether any task was checkpointed during a watermark advance.
func (m *Manifest) HasPartialAdvance() bool {
	return slices.ContainsFunc(m.Stages, func(s Stage) bool { return len(s.Midway) > 0 })
}

// A Source records a source's unread splits.
type Source struct {
	Name   string
	Splits []source.Split
	// Tasks holds the index of the task that owned each split, and the Of field holds the number of tasks. Both fields
	// are unset in older checkpoints, and if any task may read the splits.
	Tasks []int
	Of    int
	// Ended lists the IDs of finished splits. Only unbounded sources record them, to distinguish newly discovered
	// splits from finished ones.
	Ended []string
	// Listed is when the splits were first listed, or zero if an older version listed them.
	Listed time.Time
}

// A Sink holds a sink's prepared output, which is committed once the checkpoint is durable.
type Sink struct {
	Name     string
	Prepared []pending.Output
}

// A File is a file of the checkpoint. Sum is its SHA-256. Tables have none, since each of
// their blocks has a checksum.
type File struct {
	Name string
	Size int64
	Sum  string
}

// An encodedManifest is the JSON form of a Manifest. It uses no types from other packages, so that changes to them
// cannot alter the format.
type encodedManifest struct {
	Format     int                `json:"format"`
	ID         uint64             `json:"id"`
	Savepoint  string             `json:"savepoint,omitempty"`
	Created    time.Time          `json:"created"`
	KeyGroups  int                `json:"keyGroups"`
	Finished   bool               `json:"finished,omitempty"`
	Draining   bool               `json:"draining,omitempty"`
	InputEnded bool               `json:"input_ended,omitempty"`
	Program    string             `json:"program,omitempty"`
	Servers    []string           `json:"servers,omitzero"`
	Transforms []encodedTransform `json:"transforms"`
	Stages     []encodedStage     `json:"stages"`
	Sources    []encodedSource    `json:"sources"`
	Sinks      []encodedSink      `json:"sinks"`
	Cells      []encodedCell      `json:"cells"`
	Files      []encodedFile      `json:"files"`
}

type encodedTransform struct {
	Name    binaryString `json:"name"`
	Kind    binaryString `json:"kind"`
	Windows binaryString `json:"windows,omitempty"`
	Site    binaryString `json:"site,omitempty"`

	Description binaryString `json:"description,omitempty"`
	Target      binaryString `json:"target,omitempty"`

	Trigger      binaryString     `json:"trigger,omitempty"`
	Lateness     int64            `json:"lateness,omitempty"` // in nanoseconds
	ExpiredUntil *timestampMicros `json:"gone,omitempty"`

	Marks  []binaryString `json:"marks,omitempty"`
	Inputs []int          `json:"inputs,omitempty"`

	Totals  Totals              `json:"totals,omitzero"`
	Columns map[string][]string `json:"columns,omitempty"`
	History
}

type encodedCell struct {
	ID      uint32         `json:"id"`
	Name    binaryString   `json:"name"`
	Schemas []binaryString `json:"schemas"`
}

// timestampMicros is a timestamp in microseconds.
type timestampMicros int64

type encodedStage struct {
	Name      binaryString      `json:"name"`
	Watermark timestampMicros   `json:"watermark"`
	Out       timestampMicros   `json:"out"`
	Now       timestampMicros   `json:"now"`
	Tasks     []timestampMicros `json:"tasks,omitempty"`
	Waiting   []binaryString    `json:"waiting,omitempty"`

	Midway  []encodedPartialAdvance `json:"midway,omitempty"`
	Highest *timestampMicros        `json:"highest,omitempty"`
	Last    *timestampMicros        `json:"last,omitempty"`
}

type encodedPartialAdvance struct {
	First int             `json:"first"`
	Fired int             `json:"fired"`
	End   int             `json:"end"`
	At    timestampMicros `json:"at"`
}

type encodedSource struct {
	Name   binaryString   `json:"name"`
	Splits []encodedSplit `json:"splits"`
	Tasks  []int          `json:"tasks,omitempty"`
	Of     int            `json:"of,omitempty"`
	Ended  []binaryString `json:"ended,omitempty"`
	Listed *time.Time     `json:"listed,omitempty"`
}

type encodedSplit struct {
	ID       binaryString `json:"id"`
	Position []byte       `json:"position"`
	Size     int64        `json:"size"`
}

type encodedSink struct {
	Name     binaryString      `json:"name"`
	Prepared []encodedPrepared `json:"prepared"`
}

type encodedPrepared struct {
	Index   int    `json:"index"`
	Of      int    `json:"of"`
	Resumed bool   `json:"resumed,omitempty"`
	Data    []byte `json:"data"`
	// FileBytes is the size of data that is not in the manifest; see prepared.go.
	FileBytes int `json:"fileBytes,omitempty"`
}

type encodedFile struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	Sum  string `json:"sum,omitempty"`
}

// binaryString is a string of arbitrary bytes, such as a file name. If it is not valid UTF-8, it is encoded as a byte array.
type binaryString string

type binaryStringJSON struct {
	Bytes []byte `json:"bytes"`
}

func (t binaryString) MarshalJSON() ([]byte, error) {
	if utf8.ValidString(string(t)) {
		return json.Marshal(string(t))
	}
	return json.Marshal(binaryStringJSON{[]byte(t)})
}

func (t *binaryString) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '{' {
		var raw binaryStringJSON
		err := json.Unmarshal(b, &raw)
		*t = binaryString(raw.Bytes)
		return err
	}
	return json.Unmarshal(b, (*string)(t))
}

// mapSlice maps a slice; nil stays nil.
func mapSlice[A, B any](in []A, f func(A) B) []B {
	if in == nil {
		return nil
	}
	out := make([]B, len(in))
	for i, a := range in {
		out[i] = f(a)
	}
	return out
}

// encode returns m as JSON whose last field is the checksum of everything before it.
func (m *Manifest) encode() ([]byte, error) {
	b, err := json.MarshalIndent(encodedManifest{
		Format: m.Format, ID: m.ID, Savepoint: m.Savepoint, Created: m.Created, KeyGroups: m.KeyGroups, Finished: m.Finished, Draining: m.Draining, InputEnded: m.InputEnded, Program: m.Program,
		Servers:    m.Servers,
		Transforms: mapSlice(m.Transforms, encodeTransform),
		Stages: mapSlice(m.Stages, func(s Stage) encodedStage {
			return encodedStage{binaryString(s.Name), timestampMicros(s.Watermark), timestampMicros(s.Out), timestampMicros(s.Now), mapSlice(s.Tasks, func(t model.Timestamp) timestampMicros { return timestampMicros(t) }), mapSlice(s.Waiting, func(c string) binaryString { return binaryString(c) }),
				mapSlice(s.Midway, func(m PartialAdvance) encodedPartialAdvance {
					return encodedPartialAdvance{m.First, m.Fired, m.End, timestampMicros(m.At)}
				}), (*timestampMicros)(s.Highest), (*timestampMicros)(s.LastWatermark)}
		}),
		Sources: mapSlice(m.Sources, func(s Source) encodedSource {
			e := encodedSource{binaryString(s.Name), mapSlice(s.Splits, func(s source.Split) encodedSplit {
				return encodedSplit{binaryString(s.ID), s.Position, s.Size}
			}), s.Tasks, s.Of, mapSlice(s.Ended, func(id string) binaryString { return binaryString(id) }), nil}
			if !s.Listed.IsZero() {
				e.Listed = &s.Listed
			}
			return e
		}),
		Sinks: mapSlice(m.Sinks, func(s Sink) encodedSink {
			return encodedSink{binaryString(s.Name), mapSlice(s.Prepared, encodePrepared)}
		}),
		Cells: mapSlice(m.Cells, func(c Cell) encodedCell {
			return encodedCell{c.ID, binaryString(c.Name), mapSlice(c.Schemas, func(s string) binaryString { return binaryString(s) })}
		}),
		Files: mapSlice(m.Files, func(f File) encodedFile { return encodedFile(f) }),
	}, "", "  ")
	if err != nil {
		return nil, err
	}
	b = bytes.TrimSuffix(b, []byte("\n}"))
	return append(b, checksumTrailer(b)...), nil
}

// checksumTrailer returns the checksum trailer for a manifest body.
func checksumTrailer(body []byte) string {
	return ",\n  \"sha256\": \"" + checksumOf(body) + "\"\n}\n"
}

func checksumOf(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:])
}

var checksumTrailerLen = len(checksumTrailer(nil))

// storedChecksum returns the checksum at the end of an encoded manifest.
func storedChecksum(b []byte) string {
	return string(b[len(b)-len("\"\n}\n")-hex.EncodedLen(sha256.Size) : len(b)-len("\"\n}\n")])
}

// decodeManifest parses the manifest in b. For an unsupported format, the error wraps [ErrNewerVersion] or [ErrUnsupportedOldVersion].
func decodeManifest(b []byte) (*Manifest, error) {
	if len(b) < checksumTrailerLen {
		return nil, fmt.Errorf("the manifest is truncated: %d bytes", len(b))
	}
	body, end := b[:len(b)-checksumTrailerLen], b[len(b)-checksumTrailerLen:]
	if string(end) != checksumTrailer(body) {
		return nil, errors.New("the manifest is corrupt: checksum mismatch")
	}
	var head struct{ Format int }
	if err := json.Unmarshal(b, &head); err != nil {
		return nil, fmt.Errorf("the manifest is corrupt: %w", err)
	}
	if head.Format < oldestFormat {
		return nil, fmt.Errorf("%w: the checkpoint has format %d, but this version reads formats from %d", ErrUnsupportedOldVersion, head.Format, oldestFormat)
	}
	if head.Format > Format {
		return nil, fmt.Errorf("%w: the checkpoint has format %d, but this version reads formats up to %d", ErrNewerVersion, head.Format, Format)
	}
	var e encodedManifest
	if err := json.Unmarshal(b, &e); err != nil {
		return nil, fmt.Errorf("the manifest is corrupt: %w", err)
	}
	return &Manifest{
		Format: e.Format, ID: e.ID, Savepoint: e.Savepoint, Created: e.Created, KeyGroups: e.KeyGroups, Finished: e.Finished, Draining: e.Draining, InputEnded: e.InputEnded, Program: e.Program,
		Servers:    e.Servers,
		Transforms: mapSlice(e.Transforms, decodeTransform),
		Stages: mapSlice(e.Stages, func(s encodedStage) Stage {
			return Stage{string(s.Name), model.Timestamp(s.Watermark), model.Timestamp(s.Out), model.Timestamp(s.Now), mapSlice(s.Tasks, func(t timestampMicros) model.Timestamp { return model.Timestamp(t) }), mapSlice(s.Waiting, func(c binaryString) string { return string(c) }),
				mapSlice(s.Midway, func(m encodedPartialAdvance) PartialAdvance {
					return PartialAdvance{m.First, m.Fired, m.End, model.Timestamp(m.At)}
				}), (*model.Timestamp)(s.Highest), (*model.Timestamp)(s.Last)}
		}),
		Sources: mapSlice(e.Sources, func(s encodedSource) Source {
			out := Source{string(s.Name), mapSlice(s.Splits, func(s encodedSplit) source.Split {
				return source.Split{ID: string(s.ID), Position: s.Position, Size: s.Size}
			}), s.Tasks, s.Of, mapSlice(s.Ended, func(id binaryString) string { return string(id) }), time.Time{}}
			if s.Listed != nil {
				out.Listed = *s.Listed
			}
			return out
		}),
		Sinks: mapSlice(e.Sinks, func(s encodedSink) Sink {
			return Sink{string(s.Name), mapSlice(s.Prepared, func(c encodedPrepared) pending.Output {
				return pending.Output{Shard: sink.Shard{Index: c.Index, Of: c.Of, Resumed: c.Resumed}, Data: c.Data}
			})}
		}),
		Cells: mapSlice(e.Cells, func(c encodedCell) Cell {
			return Cell{c.ID, string(c.Name), mapSlice(c.Schemas, func(s binaryString) string { return string(s) })}
		}),
		Files:  mapSlice(e.Files, func(f encodedFile) File { return File(f) }),
		Unread: unreadCommittables(e.Sinks),
	}, nil
}

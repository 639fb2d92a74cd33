package runners

import (
	"context"
	"time"

	"github.com/millrace/millrace/model"
)

// An ApplicationReporter is a [Job] that is one of several workers, and can report on all of them. Jobs of the Kafka
// runner implement it.
type ApplicationReporter interface {
	ReportApplication(context.Context) (ApplicationReport, error)
}

// An ApplicationReport combines the reports of all workers of a Kafka-runner application. The workers report at
// slightly different times, so it is not a consistent snapshot.
type ApplicationReport struct {
	App       string    `json:"app"`
	Now       time.Time `json:"now"`
	KeyGroups int       `json:"keyGroups"`
	// Missing lists the key groups that the report does not cover, because they have no worker, are being restored,
	// or their worker has not responded. If there are any, counts may be too low and watermarks too high.
	Missing []int `json:"missing,omitempty"`
	// Watermark is the end-to-end watermark: the minimum over the stages that produce output. It is MinTimestamp
	// if any key group is missing.
	Watermark model.Timestamp `json:"watermark"`
	// Dropped is the number of elements dropped since the application's first start, because they were late or were
	// assigned to no window.
	Dropped int64 `json:"dropped"`
	// Backlog is the sum of [KeyGroupReport.Backlog]: all unread input and unprocessed shuffled elements.
	Backlog int64 `json:"backlog"`

	Workers []ApplicationWorker `json:"workers"`
	// Sources, Stages and Holds are in pipeline order.
	Sources []ApplicationSource `json:"sources,omitempty"`
	Stages  []ApplicationStage  `json:"stages,omitempty"`
	Holds   []ApplicationHold   `json:"holds,omitempty"`
}

// An ApplicationWorker is a member of an application's consumer group.
type ApplicationWorker struct {
	Name string `json:"name"`
	// Host is the worker's address as seen by the broker.
	Host      string `json:"host"`
	KeyGroups []int  `json:"keyGroups"`
	// Error is the reason why the worker's report is missing. The remaining fields are then zero.
	Error    string       `json:"error,omitempty"`
	State    State        `json:"state,omitempty"`
	Standbys []int        `json:"standbys,omitempty"`
	Restarts int          `json:"restarts,omitempty"`
	Findings []Diagnostic `json:"findings,omitempty"`
}

// An ApplicationSource describes a source across all workers.
type ApplicationSource struct {
	Name string `json:"name"`
	// Lag is the known unread input, in the unit of [SourceReport.Total]: offsets for Kafka, bytes for files.
	Lag       int64           `json:"lag"`
	Watermark model.Timestamp `json:"watermark"`
}

// An ApplicationStage describes a stage across all workers.
type ApplicationStage struct {
	// Name is the name of the stage's first transform.
	Name      string          `json:"name"`
	Watermark model.Timestamp `json:"watermark"`
	PerSecond float64         `json:"perSecond"`
	// Dropped is the part of [ApplicationReport.Dropped] that the stage's aggregation has dropped as late.
	Dropped int64 `json:"dropped,omitempty"`
}

// An ApplicationHold explains why a transform's results are delayed. It is like a [Hold], but its chain of causes may
// span several workers.
type ApplicationHold struct {
	Name    string            `json:"name"`
	Since   time.Time         `json:"since"`
	Stalled bool              `json:"stalled"`
	Links   []ApplicationLink `json:"links"`
}

// An ApplicationLink is one cause in the chain of an [ApplicationHold], with the worker that reported it.
type ApplicationLink struct {
	Link
	Worker string `json:"worker"`
}

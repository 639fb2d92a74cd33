package kafkaio

import (
	"fmt"
	"time"
)

// A Start is the initial position in each partition if there is no checkpoint to restore. The zero Start is
// [Earliest].
type Start struct {
	at      startMode
	time    time.Time
	offsets map[string]map[int32]int64
}

type startMode uint8

const (
	atEarliest startMode = iota
	atLatest
	atTime
	atCommitted
	atOffsets
)

// Earliest starts with the first record that the broker has.
func Earliest() Start { return Start{} }

// Latest starts at the current end of each partition.
func Latest() Start { return Start{at: atLatest} }

// At starts with the first record whose event time (see [Source]) is t or later. If there is none, it
// starts at the end.
func At(t time.Time) Start { return Start{at: atTime, time: t} }

// Committed starts at the committed offsets of [ReadOptions.Group]. Partitions without one are read from their first
// record.
func Committed() Start { return Start{at: atCommitted} }

// Offsets starts at the given offsets, by topic and partition. Unlisted partitions are read from their first record.
func Offsets(offsets map[string]map[int32]int64) Start {
	return Start{at: atOffsets, offsets: offsets}
}

func (s Start) String() string {
	switch s.at {
	case atLatest:
		return "from the latest"
	case atTime:
		return "from " + s.time.UTC().Format(time.RFC3339)
	case atCommitted:
		return "from committed offsets"
	case atOffsets:
		return "from given offsets"
	}
	return "from the earliest"
}

// A Gap selects what happens when unread records are lost to retention, log truncation or topic deletion.
//
// Unless the policy is GapFails, a job keeps running when one of its topics is deleted. If the topic is recreated, it
// is read from its first record.
//
// The job notices a deleted topic within about twenty seconds. Until the topic is recreated, its partitions hold the
// watermark, unless the source's watermarks have IdleAfter.
type Gap uint8

const (
	// GapFails fails the job.
	GapFails Gap = iota
	// GapToEarliest logs the gap and resumes at the earliest available record.
	GapToEarliest
	// GapToLatest logs the gap and resumes at the end of the partition.
	GapToLatest
)

func (g Gap) String() string {
	switch g {
	case GapFails:
		return "fails"
	case GapToEarliest:
		return "to the earliest"
	case GapToLatest:
		return "to the latest"
	}
	return fmt.Sprintf("Gap(%d)", uint8(g))
}

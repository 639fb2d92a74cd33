package runners

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/util/plural"
)

// A MemberReport describes one worker process of the Kafka runner. The rest of its [Report] covers the key groups
// that the worker owns or owned.
type MemberReport struct {
	App  string `json:"app"`
	Name string `json:"name"`
	// KeyGroups are the key groups that the worker owns. The Of field is the total number of key groups in the
	// application.
	KeyGroups []KeyGroupReport `json:"keyGroups,omitempty"`
	Of        int              `json:"of"`
	// Standbys are the key groups of other workers for which this worker keeps a standby replica.
	Standbys []StandbyReport `json:"standbys,omitempty"`
	// Waits is the reason why the worker cannot join the application, or "".
	Waits string `json:"waits,omitempty"`
	// Paused reports that the sources are paused for a lagging key group.
	Paused bool `json:"paused,omitempty"`
	// Steps is the number of transactions committed since the worker joined. LastStep is the duration of the latest
	// transaction, and LastStepAt is the time at which it ended.
	Steps      int64         `json:"steps"`
	LastStep   time.Duration `json:"lastStepNanos"`
	LastStepAt time.Time     `json:"lastStepAt,omitzero"`
}

// A KeyGroupReport describes a key group that a worker owns.
type KeyGroupReport struct {
	Group int `json:"group"`
	// Restoring reports that the changelog is still being replayed. Restored is the number of bytes restored over the
	// network, and Local is the number restored from the local disk.
	Restoring bool  `json:"restoring,omitempty"`
	Restored  int64 `json:"restored"`
	Local     int64 `json:"local,omitempty"`
	// LogBytes is the changelog size that the next owner must replay.
	LogBytes int64 `json:"logBytes"`
	// Lag is the age of the oldest unprocessed batch of elements sent to the key group.
	Lag time.Duration `json:"lagNanos"`
	// Backlog is the unread input of the key group's splits, in the unit of [SourceReport.Total], plus the shuffled
	// elements that the key group has not processed. BacklogPartial reports that the worker has not measured all of it
	// yet, because the key group has only just moved to the worker.
	Backlog        int64 `json:"backlog"`
	BacklogPartial bool  `json:"backlogPartial,omitempty"`
}

// A StandbyReport describes a standby replica of a key group's changelog.
type StandbyReport struct {
	Group int `json:"group"`
	// Current reports that the replica has reached the end of the changelog. Behind is its current lag, in records.
	Current bool  `json:"current"`
	Behind  int64 `json:"behind"`
}

// String summarizes the worker's key groups and any delays.
func (m *MemberReport) String() string {
	if m.Waits != "" {
		return "the worker is waiting: " + m.Waits
	}
	var restoring int
	var restored int64
	var slowest KeyGroupReport
	for _, g := range m.KeyGroups {
		if g.Restoring {
			restoring, restored = restoring+1, restored+g.Restored+g.Local
		}
		if g.Lag > slowest.Lag {
			slowest = g
		}
	}
	s := fmt.Sprintf("%d of %s", len(m.KeyGroups), plural.Format(m.Of, "key group"))
	if restoring > 0 {
		s += fmt.Sprintf(", %d being restored (%d MB read)", restoring, restored>>20)
	}
	if len(m.Standbys) > 0 {
		s += fmt.Sprintf(", standby for %d", len(m.Standbys))
	}
	if slowest.Lag >= time.Second {
		s += fmt.Sprintf(", key group %d is %v behind", slowest.Group, slowest.Lag.Round(time.Second))
	}
	if m.Paused {
		s += ", sources paused"
	}
	return s
}

package distributed

import (
	"encoding/json"
	"fmt"
	"strings"
)

// A markRecord holds the marks that a key group has sent and received. It is the second of the key group's notes.
type markRecord struct {
	Attempt string     `json:"attempt"`
	Sent    markStatus `json:"sent"`
	// IsListed is set once a split group has all the splits that existed at the start of the attempt.
	IsListed bool `json:"listed,omitempty"`
	// Received has the status of each upstream key group, by feedName.
	Received map[string][]markStatus `json:"received,omitempty"`
}

// The notes of earlier releases are loadPending followed by the received marks, or only loadFinished.
const (
	loadPending  = "loading"
	loadFinished = "loaded"
)

// attemptOf returns a string that changes whenever the job restarts. Flink renews its cache tokens exactly then. Other runners
// renew them at any time, and retry single bundles instead of restarting.
func (p transformPayload) attemptOf(r *bundleContext) string {
	if !p.Flink {
		return p.Submission
	}
	token, _ := r.CacheToken()
	return fmt.Sprintf("%s %x", p.Submission, token)
}

// decodeMarkRecord returns the record in notes, or an empty one. It forgets the sent marks of another attempt.
func decodeMarkRecord(notes []string, attempt string) (record markRecord, err error) {
	if len(notes) == 2 && strings.HasPrefix(notes[1], "{") {
		if err := json.Unmarshal([]byte(notes[1]), &record); err != nil {
			return record, fmt.Errorf("%w: %w", errCorruptMark, err)
		}
	}
	if record.Attempt != attempt {
		record.Sent = initialMarkStatus
		record.IsListed = false
	}
	return record, nil
}

func (r *bundleContext) saveMarkRecord(transform string, g int, record markRecord) error {
	encoded, err := json.Marshal(record)
	if err == nil {
		r.replaceNotes(transform, g, loadFinished, string(encoded))
	}
	return err
}

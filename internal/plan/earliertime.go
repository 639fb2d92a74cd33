package plan

import (
	"errors"
	"time"

	"github.com/millrace/millrace/model"
)

// EarlierTime is an option of JoinAsOf that finds the version at a time in each value, instead of its timestamp.
// That time must be at most Lag before the timestamp, and not after it. The result keeps the timestamp.
type EarlierTime struct {
	// Of is a func(A) model.Timestamp. A type parameter would compile the handling of options again for each join.
	Of  any
	Lag time.Duration
}

// Refuse implements [model.Request].
func (EarlierTime) Refuse(*model.Pipeline) error {
	return errors.New("EarlierTime is an option of transforms.JoinAsOf only")
}

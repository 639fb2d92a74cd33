package plan

import (
	"errors"
	"time"

	"github.com/millrace/millrace/model"
)

// EarlierTime is an option of JoinAsOf that finds the version at a time in each value of type A, instead of its timestamp.
// That time must be at most Lag before the timestamp, and not after it. The result keeps the timestamp.
type EarlierTime[A any] struct {
	Of  func(A) model.Timestamp
	Lag time.Duration
}

// Refuse implements [model.Request].
func (EarlierTime[A]) Refuse(*model.Pipeline) error {
	return errors.New("EarlierTime is an option of transforms.JoinAsOf only")
}

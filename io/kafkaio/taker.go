package kafkaio

import "github.com/millrace/millrace/model"

// A taker takes the records of one Read or Fill. They are decoded where it needs them.
type taker struct {
	n, most int
	// Of a Read:
	emit func(*Record, model.Timestamp)
	one  *Record
	// Of a Fill:
	run   []Record
	times []model.Timestamp
}

// next returns the place of the next record.
func (t *taker) next() *Record {
	if t.emit != nil {
		return t.one
	}
	return &t.run[t.n]
}

// take takes the record in that place.
func (t *taker) take(at model.Timestamp) {
	if t.emit != nil {
		t.emit(t.one, at)
	} else {
		t.times[t.n] = at
	}
	t.n++
}

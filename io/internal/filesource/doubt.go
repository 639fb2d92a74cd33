package filesource

import "github.com/millrace/millrace/model"

// A look may leave a file to be judged later. Such a doubt does not stop the watermark: in a busy folder
// each look has one. It keeps the watermark where it could be before the doubt arose.

// A horizon is how far a look had got. What it did not see came later.
type horizon struct {
	wall  model.Timestamp // of the look
	event model.Timestamp // the watermark, if no file had held it, and without the slack
}

var (
	// noHorizon is that before the first look of a reader.
	noHorizon = horizon{model.MinTimestamp, model.MinTimestamp}
	// noDoubt bounds nothing.
	noDoubt = horizon{model.MaxTimestamp, model.MaxTimestamp}
)

// horizonOf returns the horizon before the file with that ID was in doubt.
func (l *look) horizonOf(id string) horizon {
	if h, ok := l.doubts[id]; ok {
		return h
	}
	return l.reached
}

// doubt notes that the file with that ID is still to be judged.
func (l *look) doubt(id string) { l.open[id] = l.horizonOf(id) }

func (l *look) unsure() bool { return len(l.open) > 0 }

// oldest returns the horizon before all the doubts.
func oldest(doubts map[string]horizon) horizon {
	first := noDoubt
	for _, h := range doubts {
		first = horizon{min(first.wall, h.wall), min(first.event, h.event)}
	}
	return first
}

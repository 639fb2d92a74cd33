package filesource

import "github.com/millrace/millrace/model"

// A file is undecided, or unclassified, if a scan cannot yet classify it as new, renamed or copied.
// In a busy directory every scan leaves such files, so each one holds the watermark only at the watermark's value from
// before the file became undecided.

// A scanProgress is the wall-clock time and watermark of a scan. Files that the scan did not find arrived later.
type scanProgress struct {
	wall  model.Timestamp // wall-clock time of the scan
	event model.Timestamp // the watermark, ignoring file holds and out-of-orderness
}

var (
	// noScanProgress is the progress before a reader's first scan.
	noScanProgress = scanProgress{model.MinTimestamp, model.MinTimestamp}
	// maxScanProgress imposes no bound.
	maxScanProgress = scanProgress{model.MaxTimestamp, model.MaxTimestamp}
)

// progressBeforeUnclassified returns the progress of the last scan before the file with the given ID became undecided.
func (l *directoryScan) progressBeforeUnclassified(id string) scanProgress {
	if h, ok := l.undecided[id]; ok {
		return h
	}
	return l.lastProgress
}

// markUnclassified postpones classifying the file with the given ID until a later scan.
func (l *directoryScan) markUnclassified(id string) {
	l.newUndecided[id] = l.progressBeforeUnclassified(id)
}

func (l *directoryScan) hasUnclassifiedFiles() bool { return len(l.newUndecided) > 0 }

// minScanProgress returns the minimum wall-clock time and watermark over the undecided files.
func minScanProgress(doubts map[string]scanProgress) scanProgress {
	first := maxScanProgress
	for _, h := range doubts {
		first = scanProgress{min(first.wall, h.wall), min(first.event, h.event)}
	}
	return first
}

package filesource

import "github.com/millrace/millrace/model"

// A file is unclassified if a scan cannot yet determine whether it is new, renamed or copied. Each
// unclassified file holds back the watermark to the value that the watermark had before the file became unclassified.
// The watermark does not stop altogether while there are unclassified files, because in a busy directory every scan
// has some.

// A scanProgress records the wall-clock time of a directory scan and the watermark at that scan. Any file that the scan
// did not find was created after that time.
type scanProgress struct {
	wallTime  model.Timestamp // wall-clock time of the scan
	eventTime model.Timestamp // the watermark before out-of-orderness and individual files hold it back
}

var (
	// noScanProgress is the progress before a reader's first scan.
	noScanProgress = scanProgress{model.MinTimestamp, model.MinTimestamp}
	// maxScanProgress is later than the progress of any scan, so it does not hold back the watermark.
	maxScanProgress = scanProgress{model.MaxTimestamp, model.MaxTimestamp}
)

// progressBeforeUnclassified returns the progress of the last scan before the file with the given ID became
// unclassified.
func (l *directoryScan) progressBeforeUnclassified(id string) scanProgress {
	if h, ok := l.unclassifiedFiles[id]; ok {
		return h
	}
	return l.lastScanProgress
}

// markUnclassified postpones classifying the file with the given ID until a later scan.
func (l *directoryScan) markUnclassified(id string) {
	l.newUnclassifiedFiles[id] = l.progressBeforeUnclassified(id)
}

func (l *directoryScan) hasUnclassifiedFiles() bool { return len(l.newUnclassifiedFiles) > 0 }

// minScanProgress returns the minimum wall-clock time and watermark over the unclassified files.
func minScanProgress(unclassified map[string]scanProgress) scanProgress {
	first := maxScanProgress
	for _, h := range unclassified {
		first = scanProgress{min(first.wallTime, h.wallTime), min(first.eventTime, h.eventTime)}
	}
	return first
}

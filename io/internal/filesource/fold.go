package filesource

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/millrace/millrace/io/internal/stored"
	"github.com/millrace/millrace/model/source"
)

const (
	splitRangeVersion = 1
	// minFilesPerSplitRange is the smallest number of files that are worth replacing with a split range.
	minFilesPerSplitRange = 8
)

var splitRangePrefix = []byte(`{"folded":`)

// A fileSplitRange is the position of a split that stands for all unstarted files whose names lie between First and
// Last. It keeps the list of those files out of the checkpoint. On restore, the pattern is listed again to find them.
type fileSplitRange struct {
	Files   int         `json:"folded"`
	Version int         `json:"v"`
	Pattern stored.Path `json:"pattern"`
	// First and Last are paths relative to the pattern's base directory.
	First stored.Path `json:"first"`
	Last  stored.Path `json:"last"`
	// Sum is the sum of the files' digests.
	Sum uint64 `json:"sum"`
	// Modified is the latest modification time of the files in the range. Placed is the latest change time (ctime) of all
	// files that matched the pattern. On restore, the two times identify files that were added after the original
	// listing.
	Modified int64 `json:"modified"`
	Placed   int64 `json:"placed"`
}

// A listingSummary records the files that [Files.Splits] found, for later use by [Files.Fold].
type listingSummary struct {
	paths            []string // non-empty files, sorted
	latestChangeTime int64    // latest change time (ctime) of the files
}

func summarizeListing(found []Info) *listingSummary {
	l := new(listingSummary)
	for _, file := range found {
		if l.latestChangeTime = max(l.latestChangeTime, file.Placed); file.Size > 0 {
			l.paths = append(l.paths, file.Path)
		}
	}
	return l
}

// fileDigest hashes the file name and the attributes that File.checkSameIdentity compares.
func fileDigest(name string, f File) uint64 {
	if f.Size <= 2*checksumSampleBytes {
		f.Modified = 0
	}
	h := fnv.New64a()
	fmt.Fprintf(h, "%d %d %d %d %s", f.Size, f.Head, f.Tail, f.Modified/1e9, name)
	return h.Sum64()
}

// splitPattern divides a pattern into a literal directory and a remainder. The remainder starts at the first path
// element that has a wildcard, or is the last element if there are no wildcards. The third result is the directory
// without escapes, which is a prefix of all matching paths.
func splitPattern(pattern string) (dir, rest, prefix string) {
	root, segments := segmentsOf(pattern)
	dir, prefix = root, root
	separator := separatorOf(pattern)
	for len(segments) > 1 && !hasGlobMetacharacters(segments[0]) {
		if segments[0] != "" {
			dir, prefix = dir+segments[0]+separator, prefix+unescape(segments[0])+separator
		}
		segments = segments[1:]
	}
	return dir, strings.Join(segments, separator), prefix
}

// Fold implements [source.Folding]. To keep checkpoints small, it replaces the splits of many unstarted files with one
// split that holds a range of file names. Splits that cover part of a file are unchanged. A range covers only files
// that are consecutive in the listing, so it never includes a file whose split a wrapping source has omitted.
func (s *Files) Fold(splits []source.Split) (folded []source.Split) {
	listed := s.listed.Load()
	if listed == nil {
		return splits
	}
	_, _, prefix := splitPattern(s.pattern())
	for len(splits) > 0 {
		f := fileSplitRange{Version: splitRangeVersion, Pattern: stored.Path(s.pattern()), Placed: listed.latestChangeTime}
		var size int64
		at, _ := slices.BinarySearch(listed.paths, splits[0].ID)
		for i, split := range splits {
			if at+i >= len(listed.paths) || listed.paths[at+i] != split.ID {
				break
			}
			var p position
			name, hasPrefix := strings.CutPrefix(split.ID, prefix)
			if !hasPrefix || json.Unmarshal(split.Position, &p) != nil || string(p.Path) != split.ID || p.Offset != 0 || p.End != p.Size {
				break
			}
			file, _ := p.file()
			f.First, f.Last = cmp.Or(f.First, stored.Path(name)), stored.Path(name)
			f.Files, f.Sum, f.Modified, size = f.Files+1, f.Sum+fileDigest(name, file), max(f.Modified, p.Modified), size+p.Size
		}
		n := max(f.Files, 1)
		if n < minFilesPerSplitRange {
			folded = append(folded, splits[:n]...)
		} else {
			folded = append(folded, source.Split{ID: fmt.Sprintf("%s ... %s", splits[0].ID, f.Last), Position: stored.Encode(f), Size: size})
		}
		splits = splits[n:]
	}
	return folded
}

// Unfold implements [source.Folding]. It expands each checkpointed split range back into the splits of its files.
func (s *Files) Unfold(ctx context.Context, splits []source.Split) ([][]source.Split, error) {
	unfolded, listings := make([][]source.Split, len(splits)), map[string][]Info{}
	for i, split := range splits {
		if !bytes.HasPrefix(split.Position, splitRangePrefix) {
			continue
		}
		var f fileSplitRange
		err := stored.Decode("position", split.Position, splitRangeVersion, &f)
		if err == nil {
			unfolded[i], err = s.expandFileRange(ctx, f, listings)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return unfolded, nil
}

// expandFileRange returns the splits that f represents. listings caches the files of each pattern listed so far.
func (s *Files) expandFileRange(ctx context.Context, f fileSplitRange, listings map[string][]Info) (splits []source.Split, err error) {
	dir, rest, prefix := splitPattern(string(f.Pattern))
	if !matchesPattern(s.pattern(), prefix+string(f.First)) { // the files have moved
		dir, _, prefix = splitPattern(s.pattern())
	}
	listed, ok := listings[dir+rest]
	if !ok {
		if listed, err = s.store().list(ctx, dir+rest, false); err != nil {
			return nil, err
		}
		listings[dir+rest] = listed
	}
	first, last := prefix+string(f.First), prefix+string(f.Last)
	from, _ := slices.BinarySearchFunc(listed, first, func(file Info, path string) int { return strings.Compare(file.Path, path) })
	var inRange []Info
	for ; from < len(listed) && listed[from].Path <= last; from++ {
		if listed[from].Size > 0 {
			inRange = append(inRange, listed[from])
		}
	}
	for _, exclude := range []func(Info) bool{
		func(Info) bool { return false },
		func(file Info) bool { return file.Modified > f.Modified },
		func(file Info) bool { return file.Modified > f.Modified || file.Placed > f.Placed },
	} {
		left := slices.DeleteFunc(slices.Clone(inRange), exclude)
		if len(left) != f.Files {
			continue
		}
		sum := uint64(0)
		splits = splits[:0]
		files, err := s.readFileIdentities(ctx, left)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			sum += fileDigest(file.Path[len(prefix):], file)
			splits = append(splits, source.Split{ID: file.Path, Position: file.wholeFilePosition().encode(), Size: file.Size})
		}
		if sum == f.Sum {
			return splits, nil
		}
	}
	hint := ""
	if i := slices.IndexFunc(inRange, func(file Info) bool { return file.Modified > f.Modified }); i >= 0 {
		hint = ", and " + inRange[i].Path + " has since been modified"
	}
	return nil, changedErrorf("the files from %s to %s have changed: there were %d when splits were planned and there are %d now%s; %s; a copy must preserve modification times", first, last, f.Files, len(inRange), hint, changedFileAdvice)
}

package filesink

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// A fileNaming generates and parses a sink's file names:
//
//	<base>-<shard>-of-<shards>[-part-<part>]<suffix>
//	<base>[-part-<part>]<suffix>                      if Shards is 1
//
// The part number increases with each checkpoint in which the shard has output. Part 0 is omitted from the name, so
// that single-checkpoint output has conventional names. If a shard writes several files in one checkpoint, the second
// and later files are named with -part-<part>_<file>. Per-key directories appear only in final names, never in
// temporary names.
type fileNaming struct {
	dest             destination
	levelPrefixes    []string // the name prefix of each directory level, such as "day="
	baseName, suffix string
	singleFile       bool
	marking          marking
	pattern          *regexp.Regexp
}

func (s *Files) newFileNaming() *fileNaming { return s.newFileNamingFor(s.Options.Shards == 1) }

func (s *Files) newFileNamingFor(single bool) *fileNaming {
	n := &fileNaming{suffix: s.Options.Suffix, singleFile: single, marking: s.marking}
	n.dest, n.baseName = s.destinationAndBase()
	for _, l := range s.levels {
		n.levelPrefixes = append(n.levelPrefixes, l.namePrefix())
	}
	shard := `-(\d{5,9})-of-(\d{5,9})`
	if n.singleFile {
		shard = `()()`
	}
	n.pattern = regexp.MustCompile(`^(\.?)` + regexp.QuoteMeta(n.baseName) + shard + `(?:-part-(\d{5,18})(?:_\d{5,18})?)?` +
		regexp.QuoteMeta(n.suffix) + `(?:\.(?:([0-9a-f]{16})-)?[0-9a-f]{16}(\.tmp))?$`)
	return n
}

func (n *fileNaming) finalName(shard, shards, part, file int) string {
	name := n.baseName
	if !n.singleFile {
		name += fmt.Sprintf("-%05d-of-%05d", shard, shards)
	}
	if part > 0 || file > 0 {
		name += fmt.Sprintf("-part-%05d", part)
	}
	if file > 0 {
		name += fmt.Sprintf("_%05d", file)
	}
	return name + n.suffix
}

// temporaryName returns a unique hidden name for the file with the given final name. The name includes the owner
// argument, which is the ID of the job's state directory, or "" if the job has none.
func temporaryName(final, owner string) string {
	var token [8]byte
	rand.Read(token[:])
	if owner != "" {
		owner += "-"
	}
	return "." + final + "." + owner + hex.EncodeToString(token[:]) + ".tmp"
}

// A parsedFileName is a parsed file name of this sink.
type parsedFileName struct {
	name        string
	isTemporary bool
	owner       string // the owner tag in a temporary file's name; "" if unknown
	shard       string // "<shard>-of-<shards>"
	part        int
}

// parse parses a file name; ok is false if it does not match the sink's naming scheme.
func (n *fileNaming) parse(name string) (o parsedFileName, ok bool) {
	in, file := path.Split(name)
	m := n.pattern.FindStringSubmatch(file)
	if m == nil || (m[1] == "") != (m[6] == "") || m[1] != "" && in != "" || m[1] == "" && !hasLevels(in, n.levelPrefixes) {
		return parsedFileName{}, false
	}
	part, _ := strconv.Atoi(m[4]) // "" means part 0
	return parsedFileName{name, m[1] != "", m[5], m[2] + "-of-" + m[3], part}, true
}

// hasLevels reports whether a relative path has exactly one directory for each of the name prefixes.
func hasLevels(in string, prefixes []string) bool {
	for _, label := range prefixes {
		name, rest, _ := strings.Cut(in, "/")
		if in = rest; !isPartitionDir(name, label) {
			return false
		}
	}
	return in == ""
}

func isPartitionDir(dir, label string) bool {
	return isPlainName(dir) && dir[0] != '.' && strings.HasPrefix(dir, label)
}

// list passes each of the sink's files to the callback. It lists the temporary files if hidden is true, and the
// committed files otherwise.
func (n *fileNaming) list(ctx context.Context, hidden bool, found func(parsedFileName)) error {
	labels, prefix := n.levelPrefixes, n.baseName
	if hidden {
		labels, prefix = nil, "."+n.baseName
	}
	return n.dest.list(ctx, labels, prefix, func(name string) {
		if !strings.HasPrefix(path.Base(name), prefix) {
			return
		}
		if o, ok := n.parse(name); ok && o.isTemporary == hidden {
			found(o)
		}
	})
}

// A partNumberTracker tracks the highest part file number per shard. Because the output directory may hold millions of
// files, the tracker lists it only once, when the process first opens a writer restored from a checkpoint. After that,
// the tracker records the part files that the process writes. It is safe for concurrent use.
type partNumberTracker struct {
	mu          sync.Mutex
	nextByShard map[string]int // by shard; nil before the first call
	latest      parsedFileName // the listed file with the highest part number, apart from temporary ones
}

// nextPartNumber returns the shard's next unused part file number.
func (p *partNumberTracker) nextPartNumber(ctx context.Context, n *fileNaming, shard, shards int) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nextByShard == nil {
		next := map[string]int{}
		record := func(o parsedFileName) {
			next[o.shard] = max(next[o.shard], o.part+1)
			if !o.isTemporary && o.part >= p.latest.part {
				p.latest = o
			}
		}
		for _, hidden := range []bool{true, false} { // list hidden files first, so that a file renamed concurrently is not missed
			if err := n.list(ctx, hidden, record); err != nil {
				return 0, err
			}
		}
		p.nextByShard = next
	}
	return p.nextByShard[n.shardComponent(shard, shards)], nil
}

// takeLatestFile returns the name of the latest file that nextPartNumber has found, or "". Only one call receives it.
func (p *partNumberTracker) takeLatestFile() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := p.latest.name
	p.latest = parsedFileName{}
	return name
}

// recordPartNumber records that the shard has written the part file with the given number.
func (p *partNumberTracker) recordPartNumber(n *fileNaming, shard, shards, part int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nextByShard != nil {
		name := n.shardComponent(shard, shards)
		p.nextByShard[name] = max(p.nextByShard[name], part+1)
	}
}

// shardComponent returns the shard component of file names.
func (n *fileNaming) shardComponent(shard, shards int) string {
	if n.singleFile {
		return "-of-"
	}
	return fmt.Sprintf("%05d-of-%05d", shard, shards)
}

func (n *fileNaming) path(name string) string { return n.dest.path(name) }

// isPlainName reports whether name is a single path element that cannot escape its directory.
func isPlainName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\x00"+string(os.PathSeparator))
}

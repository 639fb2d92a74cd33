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

// names makes and reads the names of a sink's files:
//
//	<base>-<shard>-of-<shards>[-part-<part>]<suffix>
//	<base>[-part-<part>]<suffix>                      if Shards is 1
//
// The first part of a shard has no part number, so that an output written in one go looks
// like one. If a part has several files, those after the first have -part-<part>_<file>. The folders
// of a key stand before a final name, and never before a hidden one.
type names struct {
	at           place
	labels       []string // of the levels
	base, suffix string
	single       bool
	pattern      *regexp.Regexp
}

func (s *Files) names() *names { return s.namesOf(s.Options.Shards == 1) }

func (s *Files) namesOf(single bool) *names {
	n := &names{suffix: s.Options.Suffix, single: single}
	n.at, n.base = s.place()
	for _, l := range s.levels {
		n.labels = append(n.labels, l.label())
	}
	shard := `-(\d{5,9})-of-(\d{5,9})`
	if n.single {
		shard = `()()`
	}
	n.pattern = regexp.MustCompile(`^(\.?)` + regexp.QuoteMeta(n.base) + shard + `(?:-part-(\d{5,18})(?:_\d{5,18})?)?` +
		regexp.QuoteMeta(n.suffix) + `(?:\.(?:([0-9a-f]{16})-)?[0-9a-f]{16}(\.tmp))?$`)
	return n
}

func (n *names) final(shard, of, part, file int) string {
	name := n.base
	if !n.single {
		name += fmt.Sprintf("-%05d-of-%05d", shard, of)
	}
	if part > 0 || file > 0 {
		name += fmt.Sprintf("-part-%05d", part)
	}
	if file > 0 {
		name += fmt.Sprintf("_%05d", file)
	}
	return name + n.suffix
}

// temporary returns a hidden name that no other writer has. It contains the owner, if there is one.
func temporary(final, owner string) string {
	var token [8]byte
	rand.Read(token[:])
	if owner != "" {
		owner += "-"
	}
	return "." + final + "." + owner + hex.EncodeToString(token[:]) + ".tmp"
}

// An output is a file name of this sink, taken apart.
type output struct {
	name   string
	hidden bool
	owner  string // of a hidden one; "" is not known
	shard  string // "<shard>-of-<shards>"
	part   int
}

// parse takes a name apart; ok is false if the sink would not make it.
func (n *names) parse(name string) (o output, ok bool) {
	in, file := path.Split(name)
	m := n.pattern.FindStringSubmatch(file)
	if m == nil || (m[1] == "") != (m[6] == "") || m[1] != "" && in != "" || m[1] == "" && !n.ofKey(in) {
		return output{}, false
	}
	part, _ := strconv.Atoi(m[4]) // "" is the first
	return output{name, m[1] != "", m[5], m[2] + "-of-" + m[3], part}, true
}

// ofKey reports whether in has a folder of each level, and no others.
func (n *names) ofKey(in string) bool {
	for _, label := range n.labels {
		name, rest, _ := strings.Cut(in, "/")
		if in = rest; !ofLevel(name, label) {
			return false
		}
	}
	return in == ""
}

func ofLevel(folder, label string) bool {
	return plain(folder) && folder[0] != '.' && strings.HasPrefix(folder, label)
}

// list calls found for the sink's hidden files that are there, or for the others.
func (n *names) list(ctx context.Context, hidden bool, found func(output)) error {
	labels, prefix := n.labels, n.base
	if hidden {
		labels, prefix = nil, "."+n.base
	}
	return n.at.list(ctx, labels, prefix, func(name string) {
		if !strings.HasPrefix(path.Base(name), prefix) {
			return
		}
		if o, ok := n.parse(name); ok && o.hidden == hidden {
			found(o)
		}
	})
}

// parts knows which part numbers were there when the process opened its first writer that goes on from a
// checkpoint, and which the process has written since. It lists the folder once, since that may have
// millions of files. It is safe for concurrent use.
type parts struct {
	mu   sync.Mutex
	next map[string]int // by shard; nil before the first call
}

// after returns the part number of the shard after the last one that was there.
func (p *parts) after(ctx context.Context, n *names, shard, of int) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		next := map[string]int{}
		for _, hidden := range []bool{true, false} { // in this order, a file that is renamed meanwhile is seen
			if err := n.list(ctx, hidden, func(o output) { next[o.shard] = max(next[o.shard], o.part+1) }); err != nil {
				return 0, err
			}
		}
		p.next = next
	}
	return p.next[n.shard(shard, of)], nil
}

// wrote notes that the shard has a part with that number.
func (p *parts) wrote(n *names, shard, of, part int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != nil {
		name := n.shard(shard, of)
		p.next[name] = max(p.next[name], part+1)
	}
}

// shard returns the shard as the names of its files say it.
func (n *names) shard(shard, of int) string {
	if n.single {
		return "-of-"
	}
	return fmt.Sprintf("%05d-of-%05d", shard, of)
}

func (n *names) path(name string) string { return n.at.path(name) }

// plain reports whether name is a file name and not a way out of the folder.
func plain(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\x00"+string(os.PathSeparator))
}

package blocks

import (
	"crypto/sha256"
	"maps"
	"sync"
	"weak"

	"github.com/millrace/millrace/internal/state/backend"
)

// A sidePool holds the rows of side inputs that the tasks of a [Job] have in common. Its pointers are weak, so a task need
// not release a row when it changes the row, drops a window or fails.
type sidePool struct {
	mu      sync.Mutex
	values  map[[sha256.Size]byte]weak.Pointer[backend.Pooled]
	pruneAt int // the size at which collected values are next removed
}

const minPoolSizeToPrune = 1024

func newSidePool() *sidePool {
	return &sidePool{values: map[[sha256.Size]byte]weak.Pointer[backend.Pooled]{}}
}

// Intern implements [backend.Pool].
func (p *sidePool) Intern(digest [sha256.Size]byte, candidate *backend.Pooled) *backend.Pooled {
	p.mu.Lock()
	defer p.mu.Unlock()
	if existing := p.values[digest].Value(); existing != nil {
		return existing
	}

	if len(p.values) >= p.pruneAt {
		maps.DeleteFunc(p.values, func(_ [sha256.Size]byte, v weak.Pointer[backend.Pooled]) bool { return v.Value() == nil })
		p.pruneAt = max(minPoolSizeToPrune, 2*len(p.values))
	}
	p.values[digest] = weak.Make(candidate)
	return candidate
}

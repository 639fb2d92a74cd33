package keygroup

import "github.com/millrace/millrace/model"

// A Backlog reports how far a key group has read before a drain.
type Backlog struct {
	// Read reports whether the key group has read all input that its splits had when [Group.BacklogProgress] was first
	// called.
	Read bool
	// Assigned and Received count the splits that this key group has sent to key groups, and the splits that it has
	// received. The sums over all key groups differ while a split is in transit.
	Assigned, Received int
}

// BacklogProgress returns the key group's progress through its backlog.
func (g *Group) BacklogProgress() (Backlog, error) {
	b := Backlog{Read: true}
	for _, s := range g.stages {
		r := s.reader
		if r == nil || r.spec.Lockstep() {
			continue
		}
		g.host.Enter(s.ID)
		read, err := s.task.EngineTask().Source().HasReadBacklog()
		if err != nil {
			return Backlog{}, err
		}
		listed := r.growingSource == nil || r.listedAt > model.MinTimestamp
		b = Backlog{b.Read && read && listed && !r.hasUnopenedSplitsWithoutWatermark(), b.Assigned + r.saved.Count, b.Received + len(r.splits)}
	}
	return b, nil
}

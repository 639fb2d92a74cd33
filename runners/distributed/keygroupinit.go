package distributed

import (
	"strings"
)

// keyGroupInitStep initializes every key group of every stage by sending each key group an empty batch of elements.
type keyGroupInitStep struct {
	w          *worker
	outs       outputCollections
	isRestored bool
}

func (s *keyGroupInitStep) processElement(r *bundleContext, _ int64, _ []byte) error {
	if s.isRestored {
		return errNotRestored
	}
	for _, name := range sortedKeys(s.outs) {
		groups := s.w.job.Groups
		if strings.HasPrefix(name, "commit") { // a sink's committer uses only key group 0
			groups = 1
		}
		for group := range groups {
			if err := r.send(s.outs[name], group, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

package natsio

import (
	"context"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// mirrorFilters returns the subject filters of a mirror, or nil if the stream is not a filtered mirror.
func mirrorFilters(m *jetstream.StreamSource) (filters []string) {
	if m == nil {
		return nil
	}
	if m.FilterSubject != "" {
		filters = append(filters, m.FilterSubject)
	}
	for _, t := range m.SubjectTransforms {
		filters = append(filters, t.Source)
	}
	if slices.Contains(filters, "") || slices.Contains(filters, ">") {
		return nil
	}
	return filters
}

// originExplainsGap reports whether the origin of a filtered mirror still has every message after the position, up to
// the sequence number last, and the mirror's filters match none of them. A trimmed mirror cannot show this itself,
// because it keeps no record of the messages that it removed. The result is false if the origin cannot be read.
func (s *stream) originExplainsGap(ctx context.Context, at position, last uint64) bool {
	js, mirror, err := s.connectAndLookUp(ctx)
	if err != nil {
		return false
	}
	defer js.Conn().Close()
	m, prefix := mirror.CachedInfo().Config.Mirror, s.Server.apiPrefix()
	filters := mirrorFilters(m)
	if filters == nil {
		return false
	}
	if m.External != nil {
		prefix = m.External.APIPrefix + "."
	}
	for _, filter := range filters {
		next, _, err := firstMatchFrom(ctx, js, prefix+"STREAM.MSG.GET."+m.Name, filter, at.lastReadSequence+1)
		if err != nil || next != 0 && next <= last {
			return false
		}
	}
	// Fetch the origin's state after the lookups, so that it shows any removal that could have affected them.
	if js, err = jetstream.NewWithAPIPrefix(js.Conn(), prefix); err != nil {
		return false
	}
	origin, err := js.Stream(ctx, m.Name)
	if err != nil {
		return false
	}
	info := origin.CachedInfo()
	recreated := info.Created.UnixNano() > max(at.streamCreatedNanos, at.lastStoredAtNanos)
	return !recreated && info.State.NumDeleted == 0 && info.State.FirstSeq <= at.lastReadSequence+1 && info.State.LastSeq >= last
}

package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/runners/kafka/internal/journal"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
)

// restore reads the logs of units. Each opens as soon as its own is read.
func (s *session) restore(units map[int32]*unit) error {
	readers := map[int32]*journal.Reader{}
	for g := range units {
		readers[g] = new(journal.Reader)
	}
	var failed error
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	damaged := func(g int32, err error) error {
		return keygroup.Permanent(fmt.Errorf("partition %d of topic %s: %w; to begin anew, %s", g, s.stateTopic(), err, s.anew()))
	}
	err := s.readToEnd(ctx, s.stateTopic(), slices.Collect(maps.Keys(units)), func(r *kgo.Record) error {
		u := units[r.Partition]
		if u.ctx.Err() != nil { // it has moved on
			readers[r.Partition] = new(journal.Reader)
			return nil
		}
		u.restored.Add(int64(len(r.Value)))
		if err := readers[r.Partition].Take(r.Offset, journal.Record{Key: r.Key, Value: r.Value}); err != nil {
			return damaged(r.Partition, err)
		}
		return nil
	}, func(g int32) {
		saved, err := readers[g].Saved()
		if delete(readers, g); err == nil {
			units[g].log <- saved
		} else if units[g].ctx.Err() == nil {
			failed = damaged(g, err)
			cancel()
		}
	})
	if failed != nil {
		return failed
	}
	return err
}

// fetch brings the units their records. It alone changes what the client fetches, and does so between two polls. So no record
// that was fetched for an earlier unit reaches a later one.
func (s *session) fetch() error {
	fetched, paused := map[int32]*unit{}, map[int32]bool{}
	for s.ctx.Err() == nil {
		s.refetchFor(fetched, paused)
		ctx, cancel := context.WithCancel(s.ctx)
		watched := make(chan struct{})
		go func() {
			defer close(watched)
			select {
			case <-s.refetch:
				cancel()
			case <-ctx.Done():
			}
		}()
		fetches := s.fetcher.PollFetches(ctx)
		cancel()
		<-watched
		for _, e := range fetches.Errors() {
			if u := fetched[e.Partition]; u != nil && u.ctx.Err() != nil {
				continue // it has moved on, and its next owner deletes blocks
			}
			if !errors.Is(e.Err, context.Canceled) {
				return fmt.Errorf("reading partition %d of topic %s: %w", e.Partition, s.blocksTopic(), e.Err)
			}
		}
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if u := fetched[p.Partition]; u != nil && len(p.Records) > 0 {
				u.inbox.put(p.Records)
				u.wake.send()
			}
		})
	}
	return nil
}

// refetchFor makes the client fetch for the units that are open and have room.
func (s *session) refetchFor(fetched map[int32]*unit, paused map[int32]bool) {
	var gone, pause, resume []int32
	from := map[int32]kgo.Offset{}
	s.mu.Lock()
	for g, u := range fetched {
		if s.units[int(g)] != u {
			gone = append(gone, g)
			delete(fetched, g)
		}
	}
	for _, u := range s.units {
		g := int32(u.index)
		if u.open && fetched[g] == nil {
			fetched[g], from[g] = u, kgo.NewOffset().At(u.committed)
		}
		switch full := u.inbox.full(); {
		case full && !paused[g]:
			pause, paused[g] = append(pause, g), true
		case !full && paused[g]:
			resume, paused[g] = append(resume, g), false
		}
	}
	s.mu.Unlock()
	topic := s.blocksTopic()
	if gone != nil {
		s.fetcher.RemoveConsumePartitions(map[string][]int32{topic: gone})
	}
	if pause != nil {
		s.fetcher.PauseFetchPartitions(map[string][]int32{topic: pause})
	}
	if resume != nil {
		s.fetcher.ResumeFetchPartitions(map[string][]int32{topic: resume})
	}
	if len(from) > 0 {
		s.fetcher.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: from})
	}
}

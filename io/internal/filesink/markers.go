package filesink

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/io/internal/stored"
)

// This file writes the markers of complete partitions. If a Commit has the ends of only some lanes, it records each in a
// receipt, which is an empty hidden file in the output directory. Each Commit lists the receipts after writing its own, so
// the last of several concurrent ones finds them all. Receipts are removed only after the marker is durable.

// A laneEnd states that a lane has no further rows for a partition.
type laneEnd struct {
	Partition stored.Path `json:"partition"`
	Lane      int         `json:"lane"`
	HasRows   bool        `json:"rows,omitempty"`
}

func (n *fileNaming) receiptPrefix() string { return "." + n.baseName + n.suffix + ".ended-" }

func (n *fileNaming) receiptName(e laneEnd) string {
	sum := sha256.Sum256([]byte(e.Partition))
	return fmt.Sprintf("%s%x-%d-%t", n.receiptPrefix(), sum[:12], e.Lane, e.HasRows)
}

func (n *fileNaming) isReceipt(name string) bool {
	return strings.HasPrefix(name, n.receiptPrefix()) && isPlainName(name)
}

func (n *fileNaming) isMarker(name string) bool {
	dir, file := path.Split(name)
	return n.marking.name != "" && file == n.marking.name && hasLevels(dir, n.levelPrefixes[:n.marking.depth])
}

func (n *fileNaming) listReceipts(ctx context.Context, found func(name string)) error {
	return n.dest.list(ctx, nil, n.receiptPrefix(), func(name string) {
		if n.isReceipt(name) {
			found(name)
		}
	})
}

// listMarkersAndReceipts finds the files of an earlier job that would make a partition look complete.
func (n *fileNaming) listMarkersAndReceipts(ctx context.Context, found func(name string)) error {
	if n.marking.name == "" {
		return nil
	}
	err := n.dest.list(ctx, n.levelPrefixes[:n.marking.depth], n.marking.name, func(name string) {
		if n.isMarker(name) {
			found(name)
		}
	})
	return errors.Join(err, n.listReceipts(ctx, found))
}

// markPartitions commits the lane ends of a batch whose files are committed, except for the given missing paths.
func (b *commitBatch) markPartitions(ctx context.Context, missing []string) error {
	n := b.naming
	byPartition := b.endsByPartition(ctx, missing)
	if len(byPartition) == 0 {
		return nil
	}

	var added []string
	for _, ends := range byPartition {
		if countLanes(ends) < n.marking.lanes {
			for _, e := range ends {
				added = append(added, n.receiptName(e))
			}
		}
	}
	if err := forEachParallel(len(added), ioConcurrency, func(i int) error { return n.dest.touch(ctx, added[i]) }); err != nil {
		return err
	}
	if err := n.dest.sync(nil); err != nil {
		return err
	}

	receipts := map[string]bool{}
	if err := n.listReceipts(ctx, func(name string) { receipts[name] = true }); err != nil {
		return err
	}
	partitions := slices.Sorted(maps.Keys(byPartition))
	return forEachParallel(len(partitions), ioConcurrency, func(i int) error {
		return n.markIfComplete(ctx, byPartition[partitions[i]], receipts)
	})
}

// endsByPartition omits the partitions with missing files, which may be lost, and those that the sink no longer marks.
func (b *commitBatch) endsByPartition(ctx context.Context, missing []string) map[stored.Path][]laneEnd {
	n := b.naming
	byPartition := map[stored.Path][]laneEnd{}
	for _, c := range b.committables {
		for _, e := range c.LaneEnds {
			if n.isMarker(string(e.Partition) + n.marking.name) {
				byPartition[e.Partition] = append(byPartition[e.Partition], e)
			}
		}
	}
	for partition := range byPartition {
		dir := strings.TrimSuffix(n.path(string(partition)+n.marking.name), n.marking.name)
		if slices.ContainsFunc(missing, func(file string) bool { return strings.HasPrefix(file, dir) }) {
			warncode.PartitionUnmarked.Report(ctx, dir).Warn("files of a partition are missing, so this commit does not mark it as complete", "partition", dir)
			delete(byPartition, partition)
		}
	}
	return byPartition
}

// markIfComplete marks one partition if the given ends and the receipts cover all its lanes.
func (n *fileNaming) markIfComplete(ctx context.Context, ends []laneEnd, receipts map[string]bool) error {
	partition := ends[0].Partition
	var used []string
	for lane := range n.marking.lanes {
		for _, e := range []laneEnd{{partition, lane, false}, {partition, lane, true}} {
			if name := n.receiptName(e); receipts[name] {
				ends = append(ends, e)
				used = append(used, name)
			}
		}
	}

	marker := string(partition) + n.marking.name
	_, _, err := n.dest.stat(ctx, marker)
	switch {
	case err == nil: // writing it again would notify its consumers again
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case countLanes(ends) < n.marking.lanes:
		return nil
	case slices.ContainsFunc(ends, func(e laneEnd) bool { return e.HasRows }): // otherwise all rows were late
		if err := n.dest.touch(ctx, marker); err != nil {
			return err
		}
	}
	if err := n.dest.sync([]preparedFile{{Final: stored.Path(marker)}}); err != nil {
		return err
	}
	return forEachParallel(len(used), ioConcurrency, func(i int) error { return n.dest.remove(ctx, used[i]) })
}

func countLanes(ends []laneEnd) int {
	lanes := map[int]bool{}
	for _, e := range ends {
		lanes[e.Lane] = true
	}
	return len(lanes)
}

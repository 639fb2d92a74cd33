package remote

import (
	"context"
	"errors"
	"fmt"
)

// deleteUnretained deletes the checkpoints, files and claims that are no longer retained. It always keeps the
// checkpoint that was just uploaded.
func (s *Uploader) deleteUnretained(ctx context.Context, uploaded *fileList) (cleanupErr, err error) {
	names, err := s.listCheckpointNames(ctx)
	if err != nil {
		return err, nil
	}
	kept, old, cleanupErr := s.partitionByRetention(ctx, names, uploaded)
	if cleanupErr != nil {
		return cleanupErr, nil
	}
	sizes, err := s.bucketPrefix.objectSizes(ctx)
	if err != nil {
		return err, nil
	}
	if err := uploaded.checkComplete(sizes); err != nil {
		// A user or a bucket lifecycle rule has deleted objects. The next Upload uploads them again.
		s.objectNamesByChecksum = map[string]string{}
		return nil, err
	}
	claims, cleanupErr := s.supersededClaims(ctx)
	if cleanupErr != nil {
		return cleanupErr, nil
	}
	// If this process still owns the prefix, everything listed so far was uploaded before any other process claimed the
	// prefix. A later owner therefore needs nothing that is deleted below.
	if err := s.checkOwnership(ctx); err != nil {
		return err, nil
	}
	referenced := map[string]bool{}
	for _, l := range kept {
		for _, f := range l.Files {
			referenced[f.Object] = true
		}
	}
	s.objectNamesByChecksum = map[string]string{}
	for _, f := range uploaded.Files {
		s.objectNamesByChecksum[f.Sum] = f.Object
	}
	var unreferenced []string
	for name := range sizes {
		if !referenced[name] {
			unreferenced = append(unreferenced, name)
		}
	}
	return errors.Join(s.deleteObjects(ctx, old), s.deleteObjects(ctx, unreferenced), s.deleteObjects(ctx, claims)), nil
}

// partitionByRetention reads the checkpoints' file lists. It returns those to keep and the names of those to delete.
func (s *Uploader) partitionByRetention(ctx context.Context, names []string, uploaded *fileList) (kept []*fileList, old []string, err error) {
	remaining := s.opts.Retain
	for _, name := range names {
		l := uploaded
		if name != uploaded.name() {
			var corruption corruptionError
			l, err = s.readFileList(ctx, name)
			isDamaged := errors.As(err, &corruption)
			if isDamaged && checkpointPattern.FindStringSubmatch(name)[3] != "" {
				// Savepoints belong to the user, and a savepoint's files cannot be identified without its file list.
				return nil, nil, fmt.Errorf("the savepoint %s cannot be read, so nothing is removed: %w; remove that object if the error persists", name, err)
			}
			if isDamaged {
				old = append(old, name)
				continue
			}
			if err != nil {
				return nil, nil, err
			}
		}
		switch {
		case l.Savepoint != "":
		case remaining > 0:
			remaining--
		case l != uploaded:
			old = append(old, name)
			continue
		}
		kept = append(kept, l)
	}
	return kept, old, nil
}

func (s *Uploader) supersededClaims(ctx context.Context) (names []string, err error) {
	for o, err := range s.List(ctx, claimsPrefix) {
		if err != nil {
			return nil, err
		}
		if m := claimPattern.FindStringSubmatch(o.Name); m != nil && parseNumber(m[1]) < s.claimNumber {
			names = append(names, o.Name)
		}
	}
	return names, nil
}

// deleteObjects deletes objects in order, stopping at the first error.
func (s *Uploader) deleteObjects(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := s.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

package filesource

import (
	"bytes"
	"context"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/io/compression"
	"github.com/millrace/millrace/model/source"
)

// ScriptedFiles implements [scripted.FileSource]. It is not behind Unwrap, because a test opens the value that has it.
func (f *facade) ScriptedFiles() scripted.Files { return f.Files.describeForScripts() }

//go:noinline
func (s *Files) describeForScripts() scripted.Files {
	d := scripted.Files{IsLocal: !s.readsStdin() && !s.store().isRemote(), IsText: !s.Options.Rows}
	follow := s.Options.Follow
	if follow == nil {
		return d
	}

	d.EventTime = s.timeFunc
	d.Watermarks = source.BoundedOutOfOrderness(s.outOfOrderness).FollowClock(follow.FollowClock)
	if follow.MaxAhead > 0 {
		d.Watermarks = d.Watermarks.MaxAhead(follow.MaxAhead)
	}
	if !follow.IgnoreClock {
		d.MinLag = followWithDefaults(*follow).Delay + s.outOfOrderness
	}
	return d
}

// startOf returns the position of a split, or the start of a test's file.
func (s *Files) startOf(ctx context.Context, split *source.Split) (position, error) {
	replacement := scripted.FileOf(ctx)
	if replacement == nil {
		p, err := decodePosition(split.Position)
		if s.store().isRemote() {
			p.from = s.store()
		}
		return p, err
	}

	memory := memoryFile{Reader: bytes.NewReader(replacement.Content), name: replacement.Name}
	file, err := identityOfHandle(memory, compression.None)
	file.from = memory
	if err == nil && s.Check != nil && s.Bounded() {
		err = s.Check(ctx, []File{file})
	}
	return file.wholeFilePosition(), err
}

// A memoryFile is a store with one file, and the Handle of that file.
type memoryFile struct {
	*bytes.Reader
	name string
}

func (m memoryFile) Name() string                { return m.name }
func (m memoryFile) Info() (Info, error)         { return Info{Path: m.name, ID: m.name, Size: m.Size()}, nil }
func (m memoryFile) Close() error                { return nil }
func (m memoryFile) stat(string) (Info, error)   { return m.Info() }
func (m memoryFile) open(string) (Handle, error) { return m, nil }
func (m memoryFile) isRemote() bool              { return false }

func (memoryFile) list(context.Context, string, bool) ([]Info, error) { return nil, nil }
func (memoryFile) listDir(context.Context, string, func(string) bool) ([]Info, error) {
	return nil, nil
}

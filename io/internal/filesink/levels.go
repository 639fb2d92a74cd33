package filesink

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/io/folders"
	"github.com/millrace/millrace/io/internal/hive"
	"github.com/millrace/millrace/model"
)

const (
	maxLevels = 6
	// A file name is limited to 255 bytes, and a whole object name to 1024.
	maxValueBytes, maxPartitionPathBytes = 200, 720
)

// A directoryLevel is a type-erased [folders.Level].
type directoryLevel struct {
	name, windowLayout, timeLayout string
	marker                         string
	zone                           *time.Location
	byKey, keepCase                bool
}

// By configures s to write one directory per key and returns s. It must be called before the sink is used.
func (s *Sink[T]) By(by folders.By[T]) *Sink[T] {
	for _, l := range by {
		s.keys = append(s.keys, l.Key)
		s.Files.addDirectoryLevel(directoryLevel{l.Name, l.Window, l.Time, l.Marker, l.Zone, l.Key != nil, l.KeepCase})
	}
	s.Files.validateDirectoryLevels()
	return s
}

// addDirectoryLevel and validateDirectoryLevels are not inlined, to avoid compiling them into [Sink.By] for each
// element type.

//go:noinline
func (s *Files) addDirectoryLevel(l directoryLevel) { s.levels = append(s.levels, l) }

//go:noinline
func (s *Files) validateDirectoryLevels() {
	var err error
	s.marking, err = markingOf(s.levels)
	s.Err = errors.Join(s.Err, checkDirectoryLevels(s.levels), err)
}

var levelNamePattern = regexp.MustCompile(`^([A-Za-z]\w{0,31})?$`)

func checkDirectoryLevels(levels []directoryLevel) error {
	if len(levels) == 0 || len(levels) > maxLevels {
		return fmt.Errorf("folders.By has %d levels; give it 1 to %d", len(levels), maxLevels)
	}
	var errs []error
	seenNames := map[string]bool{}
	for i, l := range levels {
		err := l.check()
		if name := strings.ToLower(l.name); name != "" && seenNames[name] {
			err = fmt.Errorf("duplicate level name %q; choose another", l.name)
		} else {
			seenNames[name] = true
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("level %d of folders.By: %w", i+1, err))
		}
	}
	return errors.Join(errs...)
}

func (l directoryLevel) check() error {
	layout := l.windowLayout + l.timeLayout
	switch {
	case !levelNamePattern.MatchString(l.name):
		return fmt.Errorf(`the Name %q must begin with a letter, and have at most 32 ASCII letters, digits and "_"`, l.name)
	case l.byKey == (layout != "") || l.windowLayout != "" && l.timeLayout != "":
		return errors.New("set exactly one of Key, Window and Time")
	case l.byKey && l.zone != nil:
		return errors.New("Zone does not apply to a Key; remove it")
	case strings.Contains(layout, "/"):
		return fmt.Errorf("the layout %q has a slash; use one level per directory", layout)
	case !l.byKey && time.Date(1999, 11, 28, 9, 58, 57, 0, time.UTC).Format(layout) == layout:
		return fmt.Errorf("the layout %q has no date or time component; use a time.Format layout, such as 2006-01-02", layout)
	}
	return nil
}

// namePrefix returns the prefix of the level's directory names.
func (l directoryLevel) namePrefix() string {
	if l.name == "" {
		return ""
	}
	return l.name + "="
}

// String describes the directory level. The text is stored in checkpoints through Describe, so it must not change.
func (l directoryLevel) String() string {
	placeholder := "key"
	switch {
	case l.windowLayout != "":
		placeholder = "window " + l.windowLayout
	case l.timeLayout != "":
		placeholder = "time " + l.timeLayout
	case l.keepCase:
		placeholder = "key with capitals"
	}
	if l.zone != nil && l.zone != time.UTC {
		placeholder += " in " + l.zone.String()
	}
	return l.namePrefix() + "<" + placeholder + ">"
}

// A dirNamer generates one writer's directory names at one level of the partitioned output path.
type dirNamer struct {
	directoryLevel
	prefix   string
	maxBytes int // maximum length of the key or time in a directory name
	// Cache of the last time and its name, because a window's elements arrive together.
	cachedTime                model.Timestamp
	formattedTime, cachedName []byte
}

func newDirNamers(levels []directoryLevel, windowZone *time.Location) []dirNamer {
	list := make([]dirNamer, len(levels))
	for i, l := range levels {
		l.zone = cmp.Or(l.zone, windowZone, time.UTC)
		l.keepCase = l.keepCase || !l.byKey // formatted times never differ only in case
		list[i] = dirNamer{directoryLevel: l, prefix: l.namePrefix(), maxBytes: min(maxValueBytes, maxPartitionPathBytes/len(levels)-len(l.namePrefix())-1)}
	}
	return list
}

// appendDir appends the directories of an element. keys has the key function of each level, or nil for a time.
func appendDir[T any](dst []byte, namers []dirNamer, keys []func(T) string, v *T, m *model.Meta) (_ []byte, err error) {
	for i, key := range keys {
		if key != nil {
			dst = appendDirName(dst, &namers[i], key(*v))
			continue
		}
		dst, err = namers[i].appendTime(dst, m)
		if err != nil {
			break
		}
	}
	return dst, err
}

// appendTime appends the directory name for an element's window or event time.
func (n *dirNamer) appendTime(dst []byte, m *model.Meta) ([]byte, error) {
	at, layout := m.Timestamp, n.timeLayout
	if n.windowLayout != "" {
		if at, layout = m.Window.Start, n.windowLayout; m.Window == model.GlobalWindow {
			return dst, fmt.Errorf("the directory level %v needs a window, but the element is in the global window; apply transforms.Window, or use Time instead of Window", n.directoryLevel)
		}
	} else if at == model.MinTimestamp || at >= model.GlobalWindow.MaxTimestamp() {
		return dst, fmt.Errorf("the directory level %v needs an event time, but the element has none; set EventTime on its source, or use a Key", n.directoryLevel)
	}
	if n.cachedName == nil || at != n.cachedTime {
		n.formattedTime = at.Time().In(n.zone).AppendFormat(n.formattedTime[:0], layout)
		n.cachedTime, n.cachedName = at, appendDirName(n.cachedName[:0], n, n.formattedTime)
	}
	return append(dst, n.cachedName...), nil
}

// appendDirName appends the directory name for a value, followed by a slash. Users depend on these names, so the
// rules must never change.
//
// Bytes other than lower-case ASCII letters, digits, "-", "_" and "." are percent-encoded, as Hive readers expect,
// so that case folding and Unicode normalization cannot merge two names. If the name is too long, its end is
// replaced by "~" and the SHA-256 of the value.
func appendDirName[S string | []byte](dst []byte, n *dirNamer, value S) []byte {
	dst = append(dst, n.prefix...)
	if len(value) == 0 {
		return append(dst, hive.DefaultPartition+"/"...) // no other key gets this name, because a leading "_" is escaped
	}
	const digits, sumBytes = "0123456789ABCDEF", 1 + 2*sha256.Size
	start, cut := len(dst), len(dst)
	for i := 0; i < len(value); i++ {
		c := value[i]
		if utf8.RuneStart(c) && len(dst)-start <= n.maxBytes-sumBytes {
			cut = len(dst)
		}
		isSafe := 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || n.keepCase && 'A' <= c && c <= 'Z'
		switch {
		case i == 0: // "." and "_" would hide the directory, and "-" looks like a flag
			isSafe = isSafe && (n.prefix != "" || !isWindowsDevice(value))
		case c == '.':
			isSafe = i < len(value)-1 // Windows drops a trailing dot
		case c == '-' || c == '_':
			isSafe = true
		}
		if isSafe {
			dst = append(dst, c)
		} else {
			dst = append(dst, '%', digits[c>>4], digits[c&15])
		}
		if len(dst)-start > n.maxBytes {
			sum := sha256.Sum256([]byte(value))
			dst = hex.AppendEncode(append(dst[:cut], '~'), sum[:])
			break
		}
	}
	return append(dst, '/')
}

// isWindowsDevice reports whether name is a reserved Windows device name, such as "nul", "COM1" or "con.txt".
func isWindowsDevice[S string | []byte](name S) bool {
	if len(name) < 3 {
		return false
	}
	end := 3
	switch string([]byte{name[0] | 0x20, name[1] | 0x20, name[2] | 0x20}) {
	case "con", "prn", "aux", "nul":
	case "com", "lpt":
		if end = 4; len(name) < end || name[3] < '0' || name[3] > '9' {
			return false
		}
	default:
		return false
	}
	return len(name) == end || name[end] == '.'
}

// Package tempfile holds the records that do not fit in memory, and that no later process reads.
//
// Invariant: where the system can remove an open file, not even a killed process leaves one behind.
package tempfile

import (
	"errors"
	"os"
)

// A File is a temporary file that Close removes.
type File struct {
	*os.File
	needsRemoval bool
}

// Create creates a file in the system's temporary directory. The purpose is part of its name.
func Create(purpose string) (*File, error) { return CreateIn("", purpose) }

// CreateIn is like Create, but uses the given directory unless that is "".
func CreateIn(dir, purpose string) (*File, error) {
	f, err := os.CreateTemp(dir, "millrace-"+purpose+"-")
	if err != nil {
		return nil, err
	}
	return &File{File: f, needsRemoval: os.Remove(f.Name()) != nil}, nil
}

// Close closes and removes the file.
func (f *File) Close() error {
	err := f.File.Close()
	if f.needsRemoval {
		err = errors.Join(err, os.Remove(f.Name()))
	}
	return err
}

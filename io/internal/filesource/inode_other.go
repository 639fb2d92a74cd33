//go:build !unix

package filesource

import "io/fs"

// inodeOf returns "", because a FileInfo has no inode on this platform.
func inodeOf(fs.FileInfo) string { return "" }

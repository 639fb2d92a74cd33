//go:build !unix

package filesource

import "io/fs"

// inodeOf knows none here, so only its content tells a renamed file.
func inodeOf(fs.FileInfo) string { return "" }

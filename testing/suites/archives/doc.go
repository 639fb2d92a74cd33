// Package archives tests jobs that read named files and write marked partitions, on each runner and under crashes.
package archives

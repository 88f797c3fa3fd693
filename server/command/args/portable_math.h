// Mathematical functions with the same last bit on every machine. Those of the C library differ
// between its versions, and between processors with and without fused multiplication. Replicas that
// store a distance, or size a Bloom filter, would then hold different data.
//
// These functions use only additions, multiplications, divisions and square roots, whose results
// IEEE 754 defines to the last bit. They compute with more than 64 bits and round once, so the last
// bit is nearly always correct, and the same as in Redis.
#pragma once

namespace raftkv::server {

// `angle`: in radians, a few turns around the circle at most.
double sine(double angle);
double cosine(double angle);
// `sine`: from 0 to 1.
double arcsine(double sine);
// The angle of the vector (x, y), from -pi to pi. Its last few bits may differ from the C
// library's.
double arctangent(double y, double x);
// The natural logarithm of a positive, finite number.
double logarithm(double x);

}  // namespace raftkv::server

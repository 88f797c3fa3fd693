"""The Python tests. scripts/test.sh runs them with pytest; see docs/internals/testing.md."""

#!/usr/bin/env python3
"""Measures what history costs; see `--help`. The code is in `support`, because tests in other directories send the same history."""

from support import history

if __name__ == "__main__":
    history.main()

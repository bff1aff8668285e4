"""What the Python scripts of several directories share: clusters, loads, waiting and results.

Python searches a script's own directory for imports, so each directory of scripts has a symlink to this package.
"""

from pathlib import Path

# Modules find the repository from their `__file__`, which must not lead through a symlink.
__path__ = [str(Path(__file__).resolve().parent)]

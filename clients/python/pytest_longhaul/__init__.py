"""Delays, partitions and crashes for pytest, in a longhaul lab."""

from .command import LonghaulError, job_project
from .lab import Fault, Lab

__all__ = ["Fault", "Lab", "LonghaulError", "job_project"]

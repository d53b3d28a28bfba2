import pytest
from pytest_longhaul import job_project


@pytest.fixture(scope="session")
def docker_compose_project_name(docker_compose_project_name):
    return job_project() or docker_compose_project_name

import asyncio
import os

from pyzeebe import Job, ZeebeWorker, create_oauth2_client_credentials_channel


def handle(job: Job) -> dict[str, object]:
    # Do the work here, and return the variables to set. An exception fails the job.
    print(job.key, job.variables)
    return {}


async def main() -> None:
    if "ZEEBE_ADDRESS" not in os.environ:
        raise SystemExit("Load the cluster's settings into this shell first: . ./cluster.env")
    channel = create_oauth2_client_credentials_channel(
        grpc_address=os.environ["ZEEBE_ADDRESS"],
        client_id=os.environ["ZEEBE_CLIENT_ID"],
        client_secret=os.environ["ZEEBE_CLIENT_SECRET"],
        authorization_server=os.environ["ZEEBE_AUTHORIZATION_SERVER_URL"],
        audience=os.environ["ZEEBE_TOKEN_AUDIENCE"],
    )
    # By default, pyzeebe stops for good after ten connection errors.
    worker = ZeebeWorker(channel, max_connection_retries=-1)
    worker.task(task_type="JOB_TYPE")(handle)
    await worker.work()


asyncio.run(main())

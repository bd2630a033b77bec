import asyncio
import os

from pyzeebe import ZeebeClient, ZeebeWorker, create_oauth2_client_credentials_channel


def greet(name: str) -> dict[str, str]:
    return {"greeting": f"Hello, {name}!"}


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
    client = ZeebeClient(channel, max_connection_retries=-1)
    worker = ZeebeWorker(channel, max_connection_retries=-1)
    await client.deploy_resource("greet.bpmn")

    worker.task(task_type="greet")(greet)
    working = asyncio.create_task(worker.work())

    result = await client.run_process_with_result("greet", {"name": "Ada"})
    print(result.variables["greeting"])
    working.cancel()


asyncio.run(main())
